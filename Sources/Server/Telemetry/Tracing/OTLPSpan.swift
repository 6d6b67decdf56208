import Synchronization
import Tracing

/// The exported content of a span.
struct SpanRecord: Sendable {
  let trace: TraceContext
  /// 0 for the root of a trace.
  let parentID: UInt64
  var name: String
  let kind: SpanKind
  /// Both times count from 1970.
  let startNanoseconds: UInt64
  var endNanoseconds: UInt64 = 0
  var attributes: SpanAttributes = [:]
  var status: SpanStatus?
  /// The server's spans have no events or links, so the exporter only reports how many were added.
  var droppedEvents: UInt64 = 0
  var droppedLinks: UInt64 = 0
}

/// A span of `OTLPTracer`.
final class OTLPSpan: Tracing.Span {
  let context: InstrumentationContext
  /// Nil if the span is not sampled, and after its end.
  private let record: Mutex<SpanRecord?>
  private let exporter: SpanExporter

  init(context: InstrumentationContext, record: SpanRecord?, exporter: SpanExporter) {
    self.context = context
    self.record = Mutex(record)
    self.exporter = exporter
  }

  var isRecording: Bool { record.withLock { $0 != nil } }

  var operationName: String {
    get { record.withLock { $0?.name ?? "" } }
    set { record.withLock { $0?.name = newValue } }
  }

  var attributes: SpanAttributes {
    get { record.withLock { $0?.attributes ?? [:] } }
    set { record.withLock { $0?.attributes = newValue } }
  }

  func setStatus(_ status: SpanStatus) {
    record.withLock { $0?.status = status }
  }

  func addEvent(_ event: SpanEvent) {
    record.withLock { $0?.droppedEvents += 1 }
  }

  func recordError<Instant: TracerInstant>(
    _ error: any Error,
    attributes: SpanAttributes,
    at instant: @autoclosure () -> Instant
  ) {
    addEvent("exception")
  }

  func addLink(_ link: SpanLink) {
    record.withLock { $0?.droppedLinks += 1 }
  }

  func end<Instant: TracerInstant>(at instant: @autoclosure () -> Instant) {
    guard var ended = record.withLock({ $0.take() }) else { return }
    // The wall clock may have been set back.
    ended.endNanoseconds = max(instant().nanosecondsSinceEpoch, ended.startNanoseconds)
    exporter.add(ended)
  }
}
