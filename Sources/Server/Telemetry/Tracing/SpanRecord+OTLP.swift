import MartletInternalProto
import MartletProto
import Tracing

extension Otlp.ExportTraceServiceRequest {
  init(_ spans: [SpanRecord], resource: SpanAttributes, version: String) {
    let scope = Otlp.InstrumentationScope(name: "martlet", version: version)
    let all = Otlp.ResourceSpans(
      resource: Otlp.Resource(attributes: resource.exported),
      scopeSpans: [Otlp.ScopeSpans(scope: scope, spans: spans.map(\.exported))]
    )
    self.init(resourceSpans: [all])
  }
}

extension SpanRecord {
  fileprivate var exported: Otlp.Span {
    Otlp.Span(
      traceID: Self.bytes(trace.traceHigh) + Self.bytes(trace.traceLow),
      spanID: Self.bytes(trace.spanID),
      traceState: trace.state,
      parentSpanID: parentID == 0 ? [] : Self.bytes(parentID),
      name: name,
      kind: kind.exported,
      startTimeUnixNano: startNanoseconds,
      endTimeUnixNano: endNanoseconds,
      attributes: attributes.exported,
      droppedEventsCount: UInt32(clamping: droppedEvents),
      droppedLinksCount: UInt32(clamping: droppedLinks),
      status: status?.exported
    )
  }

  private static func bytes(_ id: UInt64) -> [UInt8] {
    withUnsafeBytes(of: id.bigEndian) { [UInt8]($0) }
  }
}

extension SpanStatus {
  fileprivate var exported: Otlp.Status {
    Otlp.Status(message: message ?? "", code: code == .error ? .error : .ok)
  }
}

extension SpanAttributes {
  fileprivate var exported: [Otlp.KeyValue] {
    var pairs: [Otlp.KeyValue] = []
    forEach { pairs.append(Otlp.KeyValue(key: $0, value: Otlp.AnyValue(value: $1.exported))) }
    return pairs
  }
}

extension SpanAttribute {
  fileprivate var exported: Otlp.AnyValue.Value {
    switch self {
    case .string(let text): .stringValue(text)
    case .bool(let flag): .boolValue(flag)
    case .int32(let number): .intValue(Int64(number))
    case .int64(let number): .intValue(number)
    case .stringConvertible(let value): .stringValue(value.description)
    default: .stringValue("\(self)")
    }
  }
}

extension SpanKind {
  fileprivate var exported: Otlp.Span.SpanKind {
    switch self {
    case .internal: .internal
    case .server: .server
    case .client: .client
    case .producer: .producer
    case .consumer: .consumer
    }
  }
}
