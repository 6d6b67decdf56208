import MartletBase
import MartletRPCServer

/// Checks the host name of the plain HTTP requests on the client port (`--host-whitelist`), and answers `OPTIONS`.
struct HostFilter: HTTPHandler {
  private let inner: any HTTPHandler
  /// Nil: any.
  private let hosts: Set<String>?

  /// `hosts` as the flag has them: `*`, or nothing, allows all.
  init(_ inner: any HTTPHandler, hosts: [String]) {
    self.inner = inner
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
    guard request.method != "OPTIONS" else {
      return HTTPResponse(status: 200, headers: [], body: .bytes([]))
    }
    return await inner.respond(to: request)
  }

  func respondAtOnce(to request: HTTPRequest, _ send: @escaping (HTTPResponse?) -> Void) {
    guard admits(request), request.method != "OPTIONS" else { return send(nil) }
    inner.respondAtOnce(to: request, send)
  }

  func answersWhileReading(method: String, path: String) -> Bool {
    inner.answersWhileReading(method: method, path: path)
  }

  func waitsForEvent(_ request: HTTPRequest) -> Bool { inner.waitsForEvent(request) }

  func canRunInline(_ request: HTTPRequest) -> Bool { inner.canRunInline(request) }

  /// The host of a `Host` header.
  private static func hostName(_ host: String) -> String {
    HostAndPort(host[...]).map { String($0.host) } ?? host
  }
}
