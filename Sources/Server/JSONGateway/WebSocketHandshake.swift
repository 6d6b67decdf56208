import MartletBase
import MartletCrypto
import MartletRPCServer

/// The HTTP side of a WebSocket (RFC 6455, section 4).
enum WebSocketHandshake {
  private static let keySuffix = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
  private static let keyBytes = 16

  static func isAsked(for request: HTTPRequest) -> Bool {
    request.canTunnel
      && request.headers.contains { name, value in
        name == "upgrade" && words(value).contains { $0.lowercased() == "websocket" }
      }
  }

  /// Accepts the handshake, after which `tunnel` serves the connection, or answers with an error if
  /// the request is invalid.
  static func response(
    to request: HTTPRequest,
    tunnel: @escaping HTTPTunnel
  ) -> HTTPResponse {
    guard request.method == "GET" else { return refusal(405, "Method Not Allowed\n") }
    guard request.header("sec-websocket-version") == "13",
      var key = request.header("sec-websocket-key"), isKey(&key)
    else { return refusal(400, "Bad Request\n") }
    var headers = [
      (name: "upgrade", value: "websocket"), (name: "connection", value: "Upgrade"),
      (name: "sec-websocket-accept", value: acceptance(of: key)),
    ]
    if request.header("sec-websocket-protocol")?.hasPrefix(bearer) == true {
      headers.append(("sec-websocket-protocol", bearer))
    }
    return HTTPResponse(status: 101, headers: headers, body: .tunnel(tunnel))
  }

  private static func refusal(_ status: Int, _ text: String) -> HTTPResponse {
    var response = HTTPResponse(status: status, text: text)
    response.headers.append(("sec-websocket-version", "13"))
    return response
  }

  private static func isKey(_ key: inout String) -> Bool {
    var writer = ByteWriter(capacity: keyBytes)
    return key.withUTF8 { Base64.decode(UnsafeRawBufferPointer($0), into: &writer) }
      && writer.count == keyBytes
  }

  static func acceptance(of key: String) -> String {
    Base64.encode(Digest.of(Array((key + keySuffix).utf8), .sha1))
  }

  private static let bearer = "Bearer"

  /// The token of a client that cannot set headers, such as a browser; nil when there is none. It
  /// is in the cookie `token`, or it follows `Bearer` in the list of protocols that the client
  /// offers.
  static func token(of request: HTTPRequest) -> String? {
    let cookies: [Substring] = request.headers.filter { $0.name == "cookie" }
      .flatMap { header in header.value.split(separator: ";").map { $0.drop { $0 == " " } } }
    if let cookie = cookies.first(where: { $0.hasPrefix("token=") }) {
      return String(cookie.dropFirst("token=".count))
    }
    guard let protocols = request.header("sec-websocket-protocol") else { return nil }
    let offered = words(protocols)
    return offered.count > 1 && offered[0] == bearer ? String(offered[1]) : nil
  }

  private static func words(_ list: String) -> [Substring] {
    list.split(separator: ",").map { word in
      word.drop { $0 == " " }.prefix { $0 != " " }
    }
  }
}
