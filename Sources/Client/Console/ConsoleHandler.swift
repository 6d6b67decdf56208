import CMartletConsolePage
import FoundationEssentials
import MartletClient
import MartletJSON
import MartletRPCServer

/// Answers the requests of the browser: the files of the page, its calls, and downloads.
///
/// A call is a POST to `/api/NAME` with JSON, so that keys never are in an address.
struct ConsoleHandler: HTTPHandler {
  private let store: ConsoleStore
  private let session: ConsoleSession
  private let methods: [String: ConsoleMethod]

  init(_ store: ConsoleStore, _ session: ConsoleSession) {
    self.store = store
    self.session = session
    methods = ConsoleMethods.all(store, session)
  }

  func respond(to request: HTTPRequest) async -> HTTPResponse {
    var response = await answer(request)
    response.headers += Self.protection
    return response
  }

  private func answer(_ request: HTTPRequest) async -> HTTPResponse {
    if let objection = Self.objection(toOriginOf: request) {
      return Self.failure(403, objection)
    }
    if Download.paths.contains(request.path) {
      return Download.respond(to: request, store, session)
    }
    guard request.path.hasPrefix("/api/") else { return Self.file(request) }
    guard request.method == "POST", request.header("content-type") == "application/json" else {
      return Self.failure(405, "API requests must use POST with application/json")
    }
    let name = String(request.path.dropFirst("/api/".count))
    if name == "session" { return open(request) }
    guard let header = request.header("authorization"), header.hasPrefix("Bearer "),
      session.isToken(String(header.dropFirst("Bearer ".count)))
    else { return Self.failure(401, "this browser is not authorized") }
    guard let method = methods[name] else { return Self.failure(404, "unknown method \(name)") }
    if method.changes, store.isReadOnly {
      return Self.failure(403, "the console was started with --read-only")
    }
    if method.changes, store.hasReadStandby {
      return Self.failure(403, "the console has read from a standby; restart it to make changes")
    }
    do {
      return try await method.run(request.body)
    } catch {
      return Self.response(to: error)
    }
  }

  // MARK: Who may ask

  private static let hosts: Set = ["127.0.0.1", "localhost"]

  /// Other sites can make a browser send requests here, and can give their own names this address.
  /// Returns why such a request is rejected. The port may be another one, which a tunnel forwards.
  static func objection(toOriginOf request: HTTPRequest) -> String? {
    let host = request.header("host") ?? ""
    guard hosts.contains(String(host.prefix { $0 != ":" })) else {
      return "the host must be 127.0.0.1 or localhost"
    }
    guard let origin = request.header("origin") else { return nil }
    return origin == "http://\(host)" ? nil : "cross-origin requests are not allowed"
  }

  /// Gives the token for the secret in the printed address.
  private func open(_ request: HTTPRequest) -> HTTPResponse {
    struct Opening: Decodable {
      var secret: String
    }
    guard let opening = try? JSONDecoder().decode(Opening.self, from: Data(request.body)),
      let token = session.token(for: opening.secret)
    else { return Self.failure(401, "this URL is invalid or has already been used") }
    return Self.json(.object([("token", .string(token))]))
  }

  /// Sent with every answer. Scripts cannot turn text into markup, and nothing is loaded from elsewhere.
  private static let protection: [(name: String, value: String)] = [
    (
      "content-security-policy",
      "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        + "require-trusted-types-for 'script'; trusted-types 'none'"
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
  ]

  // MARK: Answers

  private static let files: [String: (type: String, bytes: [UInt8])] = {
    var files: [String: (type: String, bytes: [UInt8])] = [:]
    var index = 0
    while let file = martlet_page_file(index)?.pointee {
      let bytes = Array(UnsafeBufferPointer(start: file.bytes, count: file.length))
      files[String(cString: file.path)] = (String(cString: file.type), bytes)
      index += 1
    }
    return files
  }()

  private static func file(_ request: HTTPRequest) -> HTTPResponse {
    guard let file = files[request.path] else { return failure(404, "page not found") }
    guard request.method == "GET" || request.method == "HEAD" else {
      return failure(405, "method not allowed")
    }
    return HTTPResponse(
      status: 200,
      headers: [("content-type", file.type)],
      body: .bytes(file.bytes)
    )
  }

  static func json(_ value: JSONValue, status: Int = 200) -> HTTPResponse {
    HTTPResponse(
      status: status,
      headers: [("content-type", "application/json")],
      body: .bytes(value.encoded())
    )
  }

  static func failure(_ status: Int, _ message: String) -> HTTPResponse {
    json(ConsoleFailure(status, message).json, status: status)
  }

  static func response(to error: any Error) -> HTTPResponse {
    let failure = ConsoleFailure(any: error)
    return json(failure.json, status: failure.status)
  }
}
