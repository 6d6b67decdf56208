import Logging
import MartletRPC
import MartletTLS

/// Moves a client to new connections when its certificate has been replaced. A managed cluster closes the old ones when
/// their certificate expires or is revoked, which would leave the outcome of writes in flight unknown.
struct CertificateFollower {
  private static let interval: Duration = .seconds(5)

  private let caller: CallExecutor
  private let tls: TLSSource
  private let firstCertificate: CertificateSummary

  /// Nil if the client has no certificate.
  init?(_ caller: CallExecutor) {
    guard let tls = caller.endpoints.tlsSource,
      let certificate = tls.current.certificates.presented.first
    else { return nil }
    self.caller = caller
    self.tls = tls
    firstCertificate = certificate
  }

  /// Returns when the task is cancelled.
  func run() async {
    var known: CertificateSummary? = firstCertificate
    var outdated: Set<String> = []
    var wasExpired: Bool = false
    while await Background.sleep(for: Self.interval) {
      await tls.refresh(within: nil)
      if case let current = tls.current.certificates.presented.first, current != known {
        known = current
        outdated = Set(caller.endpoints.names)
      }
      // A watch keeps reconnecting, and would show no error.
      let isExpired: Bool = known.map { $0.notAfter < WallClock.seconds() } ?? false
      if !exchange(&wasExpired, with: isExpired), isExpired {
        caller.configuration.logger.error(
          "the client certificate has expired; new connections fail until it is replaced"
        )
      }
      for endpoint in caller.endpoints.current where outdated.contains(endpoint.name) {
        if await reconnect(endpoint) { outdated.remove(endpoint.name) }
      }
    }
  }

  /// False if the old connection stays, as when the member rejects the new certificate.
  private func reconnect(_ endpoint: Endpoint) async -> Bool {
    guard endpoint.tls != nil, endpoint.client.state != .idle else { return true }
    guard endpoint.client.state == .ready,
      let spare = await endpoint.dialSpare(within: Self.interval)
    else { return false }
    endpoint.client.move(to: spare)
    await spare.shutdown()
    endpoint.restartWatches()
    caller.configuration.logger.info(
      "reconnected with a new certificate",
      metadata: ["endpoint": "\(endpoint.name)"]
    )
    return true
  }
}
