import MartletBase
import MartletRPCServer
import Synchronization

/// Filters all requests for plain HTTP: checks the host name of the request (`--host-whitelist`),
/// and tells browsers which pages may read the response (`--cors`).
struct AccessControl: HTTPHandler {
  private let inner: any HTTPHandler
  /// Nil: any.
  private let origins: Set<String>?
  /// Nil: any.
  private let hosts: Set<String>?

  /// `origins` and `hosts` as the flags have them: `*`, or nothing, allows all.
  init(_ inner: any HTTPHandler, origins: [String], hosts: [String]) {
    self.inner = inner
    self.origins = origins.isEmpty || origins.contains("*") ? nil : Set(origins)
    self.hosts = hosts.isEmpty || hosts.contains("*") ? nil : Set(hosts)
  }

  /// Whether the request's host name is allowed for this member.
  private func admits(_ request: HTTPRequest) -> Bool {
    // With TLS, the client has already checked the host name against the certificate.
    guard let hosts, !request.isSecure else { return true }
    return hosts.contains(Self.hostName(request.header("host") ?? ""))
  }

  func respond(to request: HTTPRequest) async -> HTTPResponse {
    guard admits(request) else {
      return HTTPResponse(
        status: 421,
        text: """
          This member does not accept the requested host name.
          Use a name that --host-whitelist allows, add the name to it, or use TLS.

          """
      )
    }
    let response: HTTPResponse
    if request.method == "OPTIONS" {
      response = HTTPResponse(status: 200, headers: [], body: .bytes([]))
    } else {
      response = await inner.respond(to: request)
    }
    return allowing(request, response)
  }

  func respondAtOnce(to request: HTTPRequest, _ send: @escaping (HTTPResponse?) -> Void) {
    guard admits(request), request.method != "OPTIONS" else { return send(nil) }
    inner.respondAtOnce(to: request) { send($0.map { allowing(request, $0) }) }
  }

  func answersWhileReading(method: String, path: String) -> Bool {
    inner.answersWhileReading(method: method, path: path)
  }

  func waitsForEvent(_ request: HTTPRequest) -> Bool { inner.waitsForEvent(request) }

  func canRunInline(_ request: HTTPRequest) -> Bool { inner.canRunInline(request) }

  /// Tells the browser whether the requesting page may read the response.
  private func allowing(_ request: HTTPRequest, _ response: HTTPResponse) -> HTTPResponse {
    guard let origin = allowedOrigin(request) else { return response }
    var response = response
    response.headers.append(contentsOf: Self.headers(allowing: origin))
    return response
  }

  private func allowedOrigin(_ request: HTTPRequest) -> String? {
    guard let origins else { return "*" }
    guard let origin = request.header("origin"), origins.contains(origin) else { return nil }
    return origin
  }

  private static func headers(allowing origin: String) -> [(name: String, value: String)] {
    [
      ("access-control-allow-headers", "accept, content-type, authorization"),
      ("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"),
      ("access-control-allow-origin", origin),
    ]
  }

  /// The host of a `Host` header.
  private static func hostName(_ host: String) -> String {
    HostAndPort(host[...]).map { String($0.host) } ?? host
  }
}
