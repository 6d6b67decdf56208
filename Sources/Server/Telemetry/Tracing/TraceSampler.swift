import MartletConfiguration

/// Parent-based sampling, as in etcd: the caller's decision holds, and the rate applies only to calls without a parent.
struct TraceSampler: Sendable {
  /// A new trace is sampled if the upper 63 bits of its ID's low half are below this, as in OpenTelemetry's SDK for Go.
  private let threshold: UInt64

  init(perMillion rate: Int) {
    let all = ServerConfiguration.Bound.samplingRateMax
    threshold = rate >= all ? 1 << 63 : (1 << 63) / UInt64(all) * UInt64(max(rate, 0))
  }

  /// The parent of a new span: `parent` itself or a new trace. Nil if the span is not sampled.
  func sample(
    _ parent: TraceContext?,
    using generator: inout some RandomNumberGenerator
  ) -> TraceContext? {
    if let parent { return parent.isSampled ? parent : nil }
    let low = generator.next()
    guard low >> 1 < threshold else { return nil }
    return TraceContext(
      traceHigh: .random(in: 1 ... .max),
      traceLow: low,
      spanID: 0,
      isSampled: true
    )
  }
}
