import CoreMetrics
import Logging
import MartletBase
import MartletConfiguration
import MartletInternalProto
import MartletPrometheus
import MartletProto
import MartletRPC
import MartletThreads
import NIOCore
import Synchronization
import Tracing

/// Sends ended spans in batches to a collector, by OTLP over gRPC. Event loops only append to a bounded queue; `run`
/// encodes and sends. It connects when there is a first span. Thread-safe.
final class SpanExporter: Sendable {
  private static let queueSpansMax = 4096
  private static let batchSpansMax = 512
  private static let interval = Duration.seconds(1)
  private static let exportTimeout = TimeAmount.seconds(10)
  /// How often a batch is offered to an unavailable collector.
  private static let attemptsMax = 5
  /// How long the last spans may take when the member stops.
  private static let finalTimeout = Duration.milliseconds(250)
  private static let responseBytesMax = 64 << 10
  private static let path: MethodPath =
    "/opentelemetry.proto.collector.trace.v1.TraceService/Export"

  private struct Batch {
    let request: Otlp.ExportTraceServiceRequest
    let count: Int
    var attempts = 0
  }

  private let queue = Mutex<[SpanRecord]>([])
  private let wakeups = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
  private let address: RPCAddress
  private let client: RPCClient
  private let resource: SpanAttributes
  private let counters: SpanCounters
  private let logger: Logger
  private let isFailing = Atomic<Bool>(false)

  init(
    _ configuration: ServerConfiguration,
    group: any EventLoopGroup,
    registry: MetricsRegistry,
    logger: Logger
  ) throws(ConfigurationError) {
    address =
      switch try configuration.traceCollector() {
      case .host(let host, let port): .host(host, port: port)
      case .unix(let path): .unix(path: path)
      }
    var settings = RPCClientConfiguration()
    settings.messageBytesMax = Self.responseBytesMax
    client = RPCClient(address: address, group: group, configuration: settings)
    var resource: SpanAttributes = [:]
    resource["service.name"] = configuration.distributedTracingServiceName
    if !configuration.distributedTracingInstanceID.isEmpty {
      resource["service.instance.id"] = configuration.distributedTracingInstanceID
    }
    self.resource = resource
    counters = SpanCounters(registry)
    self.logger = logger
  }

  /// Queues a span, or drops it if the queue is full.
  func add(_ span: SpanRecord) {
    let count: Int? = queue.withLock { spans in
      guard spans.count < Self.queueSpansMax else { return nil }
      spans.append(span)
      return spans.count
    }
    guard let count else { return counters.queueFull.increment() }
    if count == Self.batchSpansMax { wake() }
  }

  /// Starts an export before the interval is over.
  func wake() {
    wakeups.continuation.yield()
  }

  /// Exports until the task is cancelled, and then the queued spans for at most `finalTimeout`.
  func run() async {
    // A task of its own, so that the cancellation does not abort the export in flight.
    let sender = Task {
      var retry: Batch?
      for await _ in wakeups.stream { retry = await exportQueue(after: retry) }
      _ = await exportQueue(after: retry)
    }
    while await Task.pause(for: Self.interval) { wake() }
    wakeups.continuation.finish()
    // Another task of its own, because this one is cancelled.
    await Task {
      await withTimeout(Self.finalTimeout) {
        await withTaskCancellationHandler {
          await sender.value
        } onCancel: {
          sender.cancel()
        }
      }
    }.value
    await client.shutdown()
  }

  /// Exports `retry` and the queue, up to the first failure. Returns the batch to try again.
  private func exportQueue(after retry: Batch?) async -> Batch? {
    var retry = retry
    while !Task.isCancelled, var batch = retry ?? takeBatch() {
      do {
        try await export(batch)
      } catch {
        guard !Task.isCancelled else { return nil }
        noteFailure(error.description)
        batch.attempts += 1
        if error.code == .unavailable, batch.attempts < Self.attemptsMax { return batch }
        counters.exportFailed.increment(by: batch.count)
        return nil
      }
      // Spans that ended during the export wait for a fuller batch.
      if retry.take() == nil, batch.count < Self.batchSpansMax { break }
    }
    return nil
  }

  private func takeBatch() -> Batch? {
    let spans = queue.withLock { spans in
      let first = Array(spans.prefix(Self.batchSpansMax))
      spans.removeFirst(first.count)
      return first
    }
    guard !spans.isEmpty else { return nil }
    let request = Otlp.ExportTraceServiceRequest(
      spans,
      resource: resource,
      version: Release.martlet
    )
    return Batch(request: request, count: spans.count)
  }

  private func export(_ batch: Batch) async throws(RPCError) {
    let options = CallOptions(timeout: Self.exportTimeout)
    let response: Otlp.ExportTraceServiceResponse = try await client.unary(
      Self.path,
      batch.request,
      options: options
    )
    let reported = Int(clamping: response.partialSuccess?.rejectedSpans ?? 0)
    let rejected = min(max(reported, 0), batch.count)
    counters.rejected.increment(by: rejected)
    counters.exported.increment(by: batch.count - rejected)
    if isFailing.exchange(false, ordering: .relaxed) {
      logger.info("the trace collector accepts spans again", metadata: ["address": "\(address)"])
    }
  }

  /// Logs the first failure of a series.
  private func noteFailure(_ cause: String) {
    guard !isFailing.exchange(true, ordering: .relaxed) else { return }
    logger.warning(
      "failed to export spans",
      metadata: ["address": "\(address)", "cause": "\(cause)"]
    )
  }
}

/// The outcomes of sampled spans.
private struct SpanCounters {
  let exported: Counter
  let queueFull: Counter
  let exportFailed: Counter
  let rejected: Counter

  init(_ registry: MetricsRegistry) {
    let make = InstrumentMaker(registry: registry)
    exported = make.counter(
      "martlet_tracing_exported_spans_total",
      "Number of spans that the trace collector has accepted."
    )
    let name = make.define(
      "martlet_tracing_dropped_spans_total",
      .counter,
      "Number of sampled spans that were lost, by reason."
    )
    func dropped(_ reason: String) -> Counter {
      Counter(label: name, dimensions: [("reason", reason)], factory: PrometheusFactory(registry))
    }
    queueFull = dropped("queue_full")
    exportFailed = dropped("export_failed")
    rejected = dropped("rejected")
  }
}
