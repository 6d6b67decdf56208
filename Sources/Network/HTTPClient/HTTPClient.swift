import MartletEventLoops
package import MartletTLS
import MartletThreads
import NIOCore
import NIOHTTP1
import Synchronization

/// A blocking HTTP/1.1 client for one server, with a pool of connections. It neither retries nor follows redirects.
package final class HTTPClient: Sendable {
  private static let idleConnectionsMax = 8
  /// Amazon closes an idle connection after about 20 seconds, and a firewall may forget it silently.
  private static let idleTimeMax = Duration.seconds(15)
  /// How soon new connections use a changed file of authorities.
  private static let authoritiesAgeMax = Duration.seconds(60)

  private let server: HTTPOrigin
  private let proxy: HTTPProxy?
  private let tlsSettings: ClientTLSSettings
  private let tls: Mutex<(value: ClientTLS, readAt: ContinuousClock.Instant)?>
  private let idle = Mutex<[(connection: HTTPConnection, since: ContinuousClock.Instant)]>([])

  /// Reads the authorities if it needs them, but makes no request.
  package init(
    _ server: HTTPOrigin,
    through proxy: HTTPProxy?,
    tls settings: ClientTLSSettings
  ) throws(TLSError) {
    var settings = settings
    settings.applicationProtocols = ["http/1.1"]
    var loaded: (value: ClientTLS, readAt: ContinuousClock.Instant)?
    if server.isSecure || proxy?.origin.isSecure == true {
      loaded = (try ClientTLS(settings), .now)
    }
    self.server = server
    self.proxy = proxy
    tlsSettings = settings
    tls = Mutex(loaded)
  }

  /// The server and its proxy, for messages.
  package var route: String {
    "\(server)" + (proxy.map { " through the proxy \($0.origin.hostAndPort)" } ?? "")
  }

  /// `receive` gets the body of the response in pieces. Throws `HTTPFailure`, or the error of `receive`.
  package func perform(
    _ request: HTTPRequest,
    isCancelled: @escaping () -> Bool,
    receive: (ResponseHead, UnsafeRawBufferPointer) throws -> Void
  ) throws -> ResponseHead {
    let limits = HTTPConnection.Limits(
      stallTimeout: request.stallTimeout,
      deadline: request.timeout.map { ContinuousClock.now + $0 },
      isCancelled: isCancelled
    )
    do {
      let connection = try takeIdleConnection() ?? connect(limits)
      let response = try connection.exchange(
        head(of: request),
        body: request.body ?? [],
        limits,
        receive: receive
      )
      if connection.isReusable {
        idle.withLock { if $0.count < Self.idleConnectionsMax { $0.append((connection, .now)) } }
      }
      return response
    } catch let failure as HTTPFailure {
      // Whatever broke this connection has probably broken the others too.
      idle.withLock { $0 = [] }
      throw failure
    }
  }

  /// Returns a whole response. Throws `HTTPFailure`, also if the body exceeds `bytesMax`.
  package func fetch(_ request: HTTPRequest, bytesMax: Int) throws -> (ResponseHead, body: [UInt8])
  {
    var body: [UInt8] = []
    let head: ResponseHead = try perform(
      request,
      isCancelled: { false },
      receive: { _, bytes in
        guard body.count + bytes.count <= bytesMax else {
          throw HTTPFailure("the response is larger than \(bytesMax >> 10) KiB")
        }
        body += bytes
      }
    )
    return (head, body)
  }

  private func takeIdleConnection() -> HTTPConnection? {
    idle.withLock { idle in
      idle.removeAll { !$0.connection.isReusable || $0.since + Self.idleTimeMax < .now }
      return idle.popLast()?.connection
    }
  }

  private func connect(_ limits: HTTPConnection.Limits) throws -> HTTPConnection {
    let loop: any EventLoop
    do throws(ThreadError) {
      loop = try EventLoops.shared()
    } catch {
      throw HTTPFailure(error.description)
    }
    let connection = HTTPConnection(to: proxy?.origin ?? server, on: loop)
    try connection.setUp(for: server, through: proxy, tls: currentTLS, limits)
    return connection
  }

  /// While the file of authorities is unreadable, as during a rewrite, the previous ones apply.
  private func currentTLS() throws -> ClientTLS {
    let known = tls.withLock { $0 }
    if let known, .now < known.readAt + Self.authoritiesAgeMax { return known.value }
    guard let value = (try? ClientTLS(tlsSettings)) ?? known?.value else {
      throw HTTPFailure("cannot read the certificate authorities")
    }
    tls.withLock { $0 = (value, .now) }
    return value
  }

  private func head(of request: HTTPRequest) -> HTTPRequestHead {
    var headers: HTTPHeaders = ["Host": server.authority, "User-Agent": "martlet"]
    for (name, value) in request.headers { headers.add(name: name, value: value) }
    if let body = request.body { headers.add(name: "Content-Length", value: "\(body.count)") }
    var target = request.target
    if let proxy, proxy.forwardsRequests(for: server) {
      target = "\(server)\(target)"
      if let value = proxy.authorization { headers.add(name: "Proxy-Authorization", value: value) }
    }
    return HTTPRequestHead(
      version: .http1_1,
      method: HTTPMethod(rawValue: request.method),
      uri: target,
      headers: headers
    )
  }
}
