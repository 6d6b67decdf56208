import MartletBase
import MartletRPC

/// A small JSON text in the making, for answers that are no nodes. Fields stay in their order.
enum V2JSONValue: Sendable {
  case null
  case bool(Bool)
  case integer(Int64)
  /// Finite.
  case number(Double)
  case text(String)
  case list([V2JSONValue])
  case object([(name: String, value: V2JSONValue)])

  static func texts(_ texts: [String]) -> V2JSONValue { .list(texts.map { .text($0) }) }

  func append(to writer: inout ByteWriter) {
    switch self {
    case .null: writer.append(text: "null")
    case .bool(let value): writer.append(text: value ? "true" : "false")
    case .integer(let value): writer.append(decimal: value)
    case .number(let value):
      let digits = Array((value == value.rounded() ? String(Int64(value)) : String(value)).utf8)
      digits.withUnsafeBytes { writer.append($0) }
    case .text(let value): writer.append(quoted: value)
    case .list(let values):
      writer.append(byte: UInt8(ascii: "["))
      for (index, value) in values.enumerated() {
        if index > 0 { writer.append(byte: UInt8(ascii: ",")) }
        value.append(to: &writer)
      }
      writer.append(byte: UInt8(ascii: "]"))
    case .object(let fields):
      writer.append(byte: UInt8(ascii: "{"))
      for (index, field) in fields.enumerated() {
        if index > 0 { writer.append(byte: UInt8(ascii: ",")) }
        writer.append(quoted: field.name)
        writer.append(byte: UInt8(ascii: ":"))
        field.value.append(to: &writer)
      }
      writer.append(byte: UInt8(ascii: "}"))
    }
  }
}

extension HTTPResponse {
  /// `isLine` puts a line's end behind the text.
  static func json(_ value: V2JSONValue, status: Int = 200, isLine: Bool = true) -> HTTPResponse {
    var writer = ByteWriter()
    value.append(to: &writer)
    if isLine { writer.append(byte: UInt8(ascii: "\n")) }
    return HTTPResponse(
      status: status,
      headers: [("content-type", "application/json")],
      body: .bytes([UInt8](writer.bytes))
    )
  }

  static func empty(status: Int) -> HTTPResponse {
    HTTPResponse(status: status, headers: [("content-type", "application/json")], body: .bytes([]))
  }

  static let notFound: HTTPResponse = {
    var response = HTTPResponse(status: 404, text: "404 page not found\n")
    response.headers.append(("x-content-type-options", "nosniff"))
    return response
  }()

  static func notAllowed(_ methods: String?) -> HTTPResponse {
    var response = HTTPResponse(status: 405, text: "Method Not Allowed\n")
    response.headers.append(("x-content-type-options", "nosniff"))
    if let methods { response.headers.append(("allow", methods)) }
    return response
  }
}

/// An error of all that is not the keys API: a status and a text.
struct APIError: Error, Hashable, Sendable {
  var status: Int
  var message: String

  init(_ status: Int, _ message: String) {
    self.status = status
    self.message = message
  }

  /// What etcd says for errors that are not the client's.
  static let inside = APIError(500, "Internal Server Error")
  static let unauthorized = APIError(401, "Insufficient credentials")

  var response: HTTPResponse {
    .json(.object([("message", .text(message))]), status: status, isLine: false)
  }
}
