import MartletBase
import MartletRPC
import MartletTLS
import NIOCore
import NIOPosix
import Synchronization

/// Reads pages that members serve over plain HTTP, such as /metrics, with the certificates of a client.
///
/// Thread-safe. Each page takes a connection of its own.
package final class MemberPages: Sendable {
  private let configuration: ClientConfiguration
  private let policy: EndpointPolicy
  private let configured: [String]
  /// Made for the first encrypted endpoint: reading the system's authorities takes long.
  private let tls = Mutex<ClientTLS?>(nil)

  /// Uses the TLS settings and the `connectTimeout` of the client's configuration.
  package init(as client: Client) {
    configuration = client.caller.configuration
    policy = client.caller.endpoints.policy
    configured = client.caller.endpoints.configured
  }

  /// Reads a page in at most `timeout`. Throws `ClientError` when there is none.
  package func read(
    _ path: String,
    of endpoint: String,
    timeout: Duration
  ) async throws(ClientError) -> [UInt8] {
    let place = try policy.address(endpoint)
    guard configured.contains(endpoint) || policy.accepts(advertised: endpoint) else {
      throw .invalid("the URL is unencrypted, but the client uses TLS")
    }
    let encryption = place.isSecure ? try encryption() : nil
    let host = if case .host(let host, _) = place.address { host } else { "localhost" }
    let page: [UInt8]?
    do {
      page = try await PageRequest(path, at: place.address).send(
        on: MultiThreadedEventLoopGroup.singleton.next(),
        connectTimeout: TimeAmount(configuration.connectTimeout),
        timeout: TimeAmount(timeout)
      ) { try encryption?.install(on: $0, host: host) }
    } catch {
      throw ClientError(
        .unavailable,
        ConnectionFault(error).description,
        outcome: .notDone,
        endpoint: endpoint
      )
    }
    guard let page else {
      throw ClientError(
        .malformedResponse,
        "there is no page \(path)",
        outcome: .refused,
        endpoint: endpoint
      )
    }
    return page
  }

  private func encryption() throws(ClientError) -> ClientTLS {
    if let made = tls.withLock({ $0 }) { return made }
    var settings = (configuration.tls ?? .init()).settings
    settings.applicationProtocols = []
    do {
      let made = try ClientTLS(settings)
      tls.withLock { $0 = made }
      return made
    } catch {
      throw .invalid("TLS: \(error)")
    }
  }
}
