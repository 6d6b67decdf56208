import MartletBase
import MartletJSONGateway
import MartletMember
import MartletMembership
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletServices
import MartletV2Keys
import Synchronization

/// Answers plain HTTP requests on the client addresses: the JSON gateway below `/v3/` and the v2
/// API below `/v2/`, and the endpoints for operators, once `serve` has installed them. Thread-safe.
///
/// Requests are routed by their percent-decoded paths. As in Go's router, a path with empty, `.` or
/// `..` parts is redirected to the path without them.
final class ClientPort: HTTPHandler {
  private let member: LocalMember
  private let endpoints = Mutex<OperatorEndpoints?>(nil)
  private let gateway = Mutex<JSONGatewayHandler?>(nil)
  private let v2 = Mutex<V2API?>(nil)

  init(_ member: LocalMember) {
    self.member = member
  }

  /// Starts serving the endpoints for operators.
  func serve(_ endpoints: OperatorEndpoints) {
    self.endpoints.withLock { $0 = endpoints }
  }

  /// Starts serving the JSON gateway.
  func serve(_ gateway: JSONGatewayHandler) {
    self.gateway.withLock { $0 = gateway }
  }

  /// Starts serving the v2 API.
  func serve(_ v2: V2API) {
    self.v2.withLock { $0 = v2 }
  }

  /// Releases the handlers, which refer to this object through the server.
  func stopServing() {
    endpoints.withLock { $0 = nil }
    gateway.withLock { $0 = nil }
    v2.withLock { $0 = nil }
  }

  /// The prefix of the gateway's paths in older clients.
  private static let olderPathPrefix = "/v3beta/"

  /// Replaces the path prefix of older clients by the current one.
  private static func present(_ path: String) -> String {
    guard path.hasPrefix(olderPathPrefix) else { return path }
    return JSONGatewayHandler.pathPrefix + path.dropFirst(olderPathPrefix.count)
  }

  func answersWhileReading(method: String, path: String) -> Bool {
    let path = Self.present(PercentCoding.decode(text: path))
    guard path.hasPrefix(JSONGatewayHandler.pathPrefix) else { return false }
    return gateway.withLock { $0 }?.answersWhileReading(method: method, path: path) ?? false
  }

  func waitsForEvent(_ request: HTTPRequest) -> Bool {
    let path = Self.present(request.decodedPath)
    if path.hasPrefix(V2API.pathPrefix) { return V2API.isWatch(request) }
    return gateway.withLock { $0 }?.waitsForEvent(path: path) ?? false
  }

  /// The counters of the v2 API, which are 0 while it is not served.
  var v2Counters: V2Counters { v2.withLock { $0 }?.counters ?? V2Counters() }

  func canRunInline(_ request: HTTPRequest) -> Bool {
    request.path.hasPrefix(V2API.pathPrefix) && V2API.canRunInline(request)
  }

  func respondAtOnce(to request: HTTPRequest, _ send: @escaping (HTTPResponse?) -> Void) {
    guard let v2 = v2.withLock({ $0 }), !member.servesReportsOnly,
      !member.status.progress.isLagging, standbyRefusal(ofV2: request) == nil
    else {
      return send(nil)
    }
    v2.respondAtOnce(to: request, send)
  }

  /// A standby rejects every request of the v2 API that could write, in the form of that API's errors.
  private func standbyRefusal(ofV2 request: HTTPRequest) -> HTTPResponse? {
    guard !member.status.role.mayPropose, !["GET", "HEAD"].contains(request.method) else {
      return nil
    }
    let message = StandbyRules.refusal(of: "writes").message
    return HTTPResponse(
      status: 403,
      text: #"{"errorCode":107,"message":"\#(message)","index":0}"# + "\n",
      contentType: "application/json"
    )
  }

  func respond(to request: HTTPRequest) async -> HTTPResponse {
    var response: HTTPResponse = await route(request)
    // Behind a gateway or a load balancer, the client's next connection may lead to another member.
    if response.status >= 500, member.readiness == .lagging {
      response.headers.append(HTTPResponse.closing)
    }
    return response
  }

  private func route(_ request: HTTPRequest) async -> HTTPResponse {
    let path = Self.present(request.decodedPath)
    if path.hasPrefix(V2API.pathPrefix), let v2 = v2.withLock({ $0 }) {
      guard !member.servesReportsOnly else {
        return HTTPResponse(status: 503, text: "the member is not ready\n")
      }
      if member.status.progress.isLagging, V2API.isWatch(request) {
        return HTTPResponse(status: 503, text: "the member does not keep up with its cluster\n")
      }
      if let refusal = standbyRefusal(ofV2: request) { return refusal }
      // The v2 API decodes percent-escapes itself, so it gets the original path.
      return await v2.respond(to: request)
    }
    if let clean = HTTPPath.cleaned(path) { return HTTPPath.redirect(request, to: clean) }
    var request = request
    request.path = path
    if let gateway = gateway.withLock({ $0 }) {
      if path.hasPrefix(JSONGatewayHandler.pathPrefix) { return await gateway.respond(to: request) }
      if path + "/" == JSONGatewayHandler.pathPrefix {
        return HTTPPath.redirect(request, to: JSONGatewayHandler.pathPrefix)
      }
    }
    guard let endpoints = endpoints.withLock({ $0 }) else {
      return HTTPResponse(status: 503, text: "the member is not ready\n")
    }
    return await endpoints.respond(to: request)
  }
}
