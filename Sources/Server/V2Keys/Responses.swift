import MartletJSON
import MartletRPC
import MartletRPCServer

extension HTTPResponse {
  /// `isLine` appends a newline.
  static func json(_ value: JSONValue, status: Int = 200, isLine: Bool = true) -> HTTPResponse {
    HTTPResponse(
      status: status,
      text: value.text() + (isLine ? "\n" : ""),
      contentType: "application/json"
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

/// An error of the v2 API outside of `/v2/keys`: a status and a text.
struct APIError: Error, Hashable, Sendable {
  var status: Int
  var message: String

  init(_ status: Int, _ message: String) {
    self.status = status
    self.message = message
  }

  /// For a request that an interceptor has rejected.
  init(rejection: RPCStatus) {
    self.init(rejection.code == .resourceExhausted ? 429 : 503, rejection.message)
  }

  /// etcd's response for internal errors.
  static let inside = APIError(500, "Internal Server Error")
  static let unauthorized = APIError(401, "Insufficient credentials")

  var response: HTTPResponse {
    .json(["message": .string(message)], status: status, isLine: false)
  }
}
