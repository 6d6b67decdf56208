import Tracing

/// The member's own tracer, which hands its spans to a `SpanExporter`. It is never bootstrapped, so it does not affect
/// a program that embeds the member.
struct OTLPTracer: Tracer {
  let sampler: TraceSampler
  let exporter: SpanExporter

  func startSpan<Instant: TracerInstant>(
    _ operationName: String,
    context: @autoclosure () -> InstrumentationContext,
    ofKind kind: SpanKind,
    at instant: @autoclosure () -> Instant,
    function: String,
    file fileID: String,
    line: UInt
  ) -> OTLPSpan {
    var context = context()
    var generator = SystemRandomNumberGenerator()
    guard let parent = sampler.sample(context.trace, using: &generator) else {
      return OTLPSpan(context: context, record: nil, exporter: exporter)
    }
    var trace = parent
    trace.spanID = .random(in: 1 ... .max)
    context.trace = trace
    let record = SpanRecord(
      trace: trace,
      parentID: parent.spanID,
      name: operationName,
      kind: kind,
      startNanoseconds: instant().nanosecondsSinceEpoch
    )
    return OTLPSpan(context: context, record: record, exporter: exporter)
  }

  func forceFlush() {
    exporter.wake()
  }

  func extract<Carrier, Extract: Extractor>(
    _ carrier: Carrier,
    into context: inout InstrumentationContext,
    using extractor: Extract
  ) where Extract.Carrier == Carrier {
    guard var text = extractor.extract(key: "traceparent", from: carrier),
      var parent = text.withUTF8({ TraceContext(traceparent: UnsafeRawBufferPointer($0)) })
    else { return }
    parent.adopt(tracestate: extractor.extract(key: "tracestate", from: carrier))
    context.trace = parent
  }

  func inject<Carrier, Inject: Injector>(
    _ context: InstrumentationContext,
    into carrier: inout Carrier,
    using injector: Inject
  ) where Inject.Carrier == Carrier {
    guard let trace = context.trace, trace.spanID != 0 else { return }
    injector.inject(trace.traceparent, forKey: "traceparent", into: &carrier)
    if !trace.state.isEmpty { injector.inject(trace.state, forKey: "tracestate", into: &carrier) }
  }
}
