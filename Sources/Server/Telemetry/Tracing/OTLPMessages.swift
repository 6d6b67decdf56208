import MartletBase
import MartletProto
import Tracing

/// An `ExportTraceServiceRequest` of OTLP, in encoded form. The field numbers are those of opentelemetry-proto 1.
struct OTLPExportRequest: Message {
  static let messageName = "opentelemetry.proto.collector.trace.v1.ExportTraceServiceRequest"

  private var bytes: [UInt8] = []

  init() {}

  init(decoding bytes: UnsafeRawBufferPointer) {
    self.bytes = [UInt8](bytes)
  }

  /// One `ResourceSpans` with one `ScopeSpans`.
  init(_ spans: [SpanRecord], resource: SpanAttributes, version: String) {
    var writer = ByteWriter(capacity: 256 * (spans.count + 1))
    writer.message(1) { resourceSpans in
      resourceSpans.message(1) { $0.append(field: 1, attributes: resource) }
      resourceSpans.message(2) { scopeSpans in
        scopeSpans.message(1) { scope in
          scope.append(field: 1, string: "martlet")
          scope.append(field: 2, string: version)
        }
        for span in spans { scopeSpans.message(2) { $0.append(span: span) } }
      }
    }
    bytes = [UInt8](writer.bytes)
  }

  var encodedSize: Int { bytes.count }

  func encode(into writer: inout ByteWriter) {
    bytes.withUnsafeBytes { writer.append($0) }
  }
}

/// An `ExportTraceServiceResponse`, reduced to `partial_success.rejected_spans`.
struct OTLPExportResponse: Message {
  static let messageName = "opentelemetry.proto.collector.trace.v1.ExportTraceServiceResponse"

  private(set) var rejectedSpans: Int64 = 0

  init() {}

  init(decoding bytes: UnsafeRawBufferPointer) throws(DecodeError) {
    var response = WireScanner(bytes)
    while let field = try response.next() {
      guard field.number == 1, case .content(let content) = field.value else { continue }
      var partialSuccess = WireScanner(content)
      while let field = try partialSuccess.next() {
        guard field.number == 1, case .varint(let count) = field.value else { continue }
        rejectedSpans = Int64(bitPattern: count)
      }
    }
  }

  var encodedSize: Int { encoded().count }

  func encode(into writer: inout ByteWriter) {
    if rejectedSpans != 0 { writer.message(1) { $0.append(field: 1, varint: rejectedSpans) } }
  }
}

extension ByteWriter {
  fileprivate mutating func message(_ field: Int, _ body: (inout ByteWriter) -> Void) {
    let start = count
    body(&self)
    closeField(field, since: start)
  }

  fileprivate mutating func append(span: SpanRecord) {
    append(field: 1, lengthOfContent: 16)
    append(integer: span.trace.traceHigh.bigEndian)
    append(integer: span.trace.traceLow.bigEndian)
    append(field: 2, spanID: span.trace.spanID)
    if !span.trace.state.isEmpty { append(field: 3, string: span.trace.state) }
    if span.parentID != 0 { append(field: 4, spanID: span.parentID) }
    append(field: 5, string: span.name)
    append(field: 6, varint: span.kind.otlpNumber)
    append(field: 7, fixed64: span.startNanoseconds)
    append(field: 8, fixed64: span.endNanoseconds)
    append(field: 9, attributes: span.attributes)
    append(field: 12, varint: span.droppedEvents)
    append(field: 14, varint: span.droppedLinks)
    guard let status = span.status else { return }
    message(15) { writer in
      if let text = status.message { writer.append(field: 2, string: text) }
      writer.append(field: 3, varint: UInt64(status.code == .error ? 2 : 1))
    }
  }

  /// Appends a `KeyValue` for each attribute.
  fileprivate mutating func append(field: Int, attributes: SpanAttributes) {
    // swift-format-ignore: ReplaceForEachWithForLoop
    attributes.forEach { key, value in
      message(field) { pair in
        pair.append(field: 1, string: key)
        pair.message(2) { $0.append(anyValue: value) }
      }
    }
  }

  /// The fields of `AnyValue` are a oneof, so zeros are written too.
  private mutating func append(anyValue value: SpanAttribute) {
    switch value {
    case .string(let text): append(field: 1, string: text)
    case .bool(let flag): append(field: 2, present: flag ? 1 : 0)
    case .int32(let number): append(field: 3, present: Int64(number))
    case .int64(let number): append(field: 3, present: number)
    case .double(let number): append(field: 4, fixed64: number.bitPattern)
    case .stringConvertible(let value): append(field: 1, string: value.description)
    default: append(field: 1, string: "\(value)")
    }
  }

  fileprivate mutating func append(field: Int, string: String) {
    var string = string
    string.withUTF8 { append(field: field, content: UnsafeRawBufferPointer($0)) }
  }

  private mutating func append(field: Int, spanID: UInt64) {
    append(field: field, lengthOfContent: 8)
    append(integer: spanID.bigEndian)
  }

  private mutating func append(field: Int, present value: Int64) {
    append(varint: UInt64(field << 3))
    append(varint: UInt64(bitPattern: value))
  }

  private mutating func append(field: Int, fixed64 value: UInt64) {
    append(varint: UInt64(field << 3 | 1))
    append(integer: value.littleEndian)
  }
}

extension SpanKind {
  fileprivate var otlpNumber: UInt64 {
    switch self {
    case .internal: 1
    case .server: 2
    case .client: 3
    case .producer: 4
    case .consumer: 5
    }
  }
}
