import MartletJSON
import MartletProto

/// Prints the pieces of a range as one response.
struct RangePrinter {
  private let printer: Printer
  /// The response's fields that follow the pairs; nil before the first piece.
  private var ending: Etcdserverpb.RangeResponse?
  private var hasPairs: Bool = false
  private var showsTTL: Bool = false

  init(_ printer: Printer) {
    self.printer = printer
  }

  /// `secondsLeft` has an entry for each key, which is nil if the key does not expire. Without it, no lifetimes are shown.
  mutating func add(_ piece: Etcdserverpb.RangeResponse, secondsLeft: [Int64?]? = nil) {
    if ending == nil { begin(piece.header) }
    ending = Etcdserverpb.RangeResponse(more: piece.more, count: ending?.count ?? piece.count)
    showsTTL = secondsLeft != nil
    guard !piece.kvs.isEmpty else { return }
    switch printer.format {
    case .json: addJSON(piece.kvs, secondsLeft)
    case .protobuf: printer.protobuf(Etcdserverpb.RangeResponse(kvs: piece.kvs))
    case .fields:
      FieldsText.print { text in
        for (index, pair) in piece.kvs.enumerated() {
          text.pair(pair)
          if let secondsLeft { text.add("TTL", secondsLeft[index] ?? 0) }
        }
      }
    case .simple, .table:
      for (index, pair) in piece.kvs.enumerated() {
        printer.pair(pair)
        guard let secondsLeft else { continue }
        printer.print(secondsLeft[index].map { "expires in \($0) s" } ?? "does not expire")
      }
    }
    hasPairs = true
  }

  func finish() {
    guard let ending else { return }
    switch printer.format {
    case .json:
      let fields: [UInt8] = Self.fields(of: ending)
      let separator: String =
        (hasPairs ? "]" : showsTTL ? ",\"kvs\":[]" : "") + (fields.isEmpty ? "" : ",")
      Streams.write(Array(separator.utf8) + fields + Array("}\n".utf8))
    case .protobuf: printer.protobuf(ending)
    case .fields:
      FieldsText.print { text in
        text.add("More", ending.more)
        text.add("Count", ending.count)
      }
    case .simple, .table: break
    }
  }

  private func begin(_ header: Etcdserverpb.ResponseHeader?) {
    let beginning = Etcdserverpb.RangeResponse(header: header ?? .init())
    switch printer.format {
    case .json: Streams.write(Array("{".utf8) + Self.fields(of: beginning))
    case .protobuf: printer.protobuf(beginning)
    case .fields: FieldsText.print { $0.header(header) }
    case .simple, .table: break
    }
  }

  private func addJSON(_ pairs: [Mvccpb.KeyValue], _ secondsLeft: [Int64?]?) {
    var text: [UInt8] = []
    for (index, pair) in pairs.enumerated() {
      text += (hasPairs || index > 0 ? "," : ",\"kvs\":[").utf8
      let seconds: Int64? = secondsLeft?[index]
      let value: JSONValue =
        seconds.map { .extended(pair, [("ttl", .integer($0))]) } ?? .message(pair)
      text += value.encoded(asText: printer.isText)
    }
    Streams.write(text)
  }

  /// The message's JSON without its braces.
  private static func fields(of response: Etcdserverpb.RangeResponse) -> [UInt8] {
    Array(JSONValue.message(response).encoded(asText: false).dropFirst().dropLast())
  }
}
