import Logging
import MartletX509
import NIOCore
import Synchronization

/// A certificate that the other side of a connection has presented.
package struct CertificateUse: Sendable {
  package let certificate: CertificateSummary
  /// In seconds since 1970. Only a rejected connection counts as a use after the expiry.
  package var lastUsed: Int
  package var isConnected: Bool
}

/// The open connections whose other side has presented a certificate. `review` closes those whose certificate would no
/// longer be accepted: it is revoked, its authority is no longer trusted, or, with `closesExpired`, it has expired.
/// Thread-safe.
final class VerifiedConnections: Sendable {
  /// As presented, with the other side's own certificate first.
  typealias Chain = [Certificate]

  /// The connections with one chain, which is verified once for all of them.
  private final class Group: Sendable {
    let certificate: CertificateSummary
    let channels = Mutex<[ObjectIdentifier: any Channel]>([:])
    /// The verifier that last accepted the chain, and the earliest expiry of its certificates, in seconds since 1970.
    let acceptance = Mutex<(verifier: ChainVerifier, expiry: Int)?>(nil)

    init(_ chain: Chain) {
      certificate = CertificateSummary(chain[0])
    }
  }

  private static let knownChainsMax = 1024
  private static let pastUsesMax = 1024

  private let groups = Mutex<[Chain: Group]>([:])
  /// Chains with intermediate certificates, by their first one. A resumed session presents only that.
  private let knownChains = Mutex<[Certificate: Chain]>([:])
  /// The certificates whose connections have all closed, by their serial numbers.
  private let pastUses = Mutex<[String: CertificateUse]>([:])
  private let closesExpired: Bool
  private let logger: Logger

  init(closesExpired: Bool, logger: Logger) {
    self.closesExpired = closesExpired
    self.logger = logger
  }

  /// The certificates of the open connections, and of the latest closed ones.
  var uses: [CertificateUse] {
    let now = WallClock.seconds()
    let current: [Group] = groups.withLock { Array($0.values) }
    var all = pastUses.withLock { $0 }
    for group in current {
      all[group.certificate.serial] = CertificateUse(
        certificate: group.certificate,
        lastUsed: min(now, group.certificate.notAfter),
        isConnected: group.channels.withLock { !$0.isEmpty }
      )
    }
    return Array(all.values)
  }

  /// Counts a rejected connection as a use if its certificate has expired and has no other fault, so that a client which is
  /// locked out can be reported.
  func noteRejection(of chain: Chain, by verifier: ChainVerifier, now: Int) {
    guard closesExpired, let own = chain.first, own.notAfter <= now,
      (try? verifier.verify(chain, now: now, checksValidity: false)) != nil
    else { return }
    notePastUse(of: CertificateSummary(own), now: now)
  }

  private func notePastUse(of certificate: CertificateSummary, now: Int) {
    pastUses.withLock { uses in
      uses[certificate.serial] = CertificateUse(
        certificate: certificate,
        lastUsed: max(now, uses[certificate.serial]?.lastUsed ?? now),
        isConnected: false
      )
      guard uses.count > Self.pastUsesMax else { return }
      if let oldest = uses.min(by: { $0.value.lastUsed < $1.value.lastUsed }) {
        uses[oldest.key] = nil
      }
    }
  }

  /// The chain that came with this certificate in a full handshake, as far as it is still known.
  func chain(ofResumed certificate: Certificate) -> Chain {
    knownChains.withLock { $0[certificate] } ?? [certificate]
  }

  /// Keeps the connection until it closes. `verifier` has accepted it, and `review` does not repeat that verification,
  /// which would fail for a resumed session whose intermediate certificates are no longer known.
  func add(_ channel: any Channel, presenting chain: Chain, acceptedBy verifier: ChainVerifier) {
    if chain.count > 1 {
      knownChains.withLock { known in
        if known.count >= Self.knownChainsMax { known.removeAll() }
        known[chain[0]] = chain
      }
    }
    let id = ObjectIdentifier(channel)
    let group: Group = groups.withLock { groups in
      let group = groups[chain] ?? Group(chain)
      groups[chain] = group
      group.channels.withLock { $0[id] = channel }
      return group
    }
    let expiry: Int = chain.map { $0.notAfter }.min() ?? 0
    group.acceptance.withLock { $0 = (verifier, expiry) }
    channel.closeFuture.whenComplete { _ in group.channels.withLock { $0[id] = nil } }
  }

  /// Verifies the chains that `verifier` has not seen yet, and with `closesExpired` those that have expired. `now` is in
  /// seconds since 1970. Not on an event loop.
  func review(with verifier: ChainVerifier, now: Int) {
    for (chain, group) in groups.withLock({ $0 }) {
      if group.channels.withLock({ $0.isEmpty }) {
        notePastUse(of: group.certificate, now: min(now, group.certificate.notAfter))
        // Under the lock with which `add` fills a group.
        groups.withLock { groups in
          guard groups[chain] === group else { return }
          if group.channels.withLock({ $0.isEmpty }) { groups[chain] = nil }
        }
        continue
      }
      if let last = group.acceptance.withLock({ $0 }), last.verifier === verifier,
        !closesExpired || now <= last.expiry
      {
        continue
      }
      do throws(CertificateRejection) {
        let expiry = try verifier.verify(chain, now: now, checksValidity: closesExpired)
        group.acceptance.withLock { $0 = (verifier, expiry) }
      } catch {
        close(group, error)
      }
    }
  }

  private func close(_ group: Group, _ rejection: CertificateRejection) {
    let channels: [any Channel] = group.channels.withLock { Array(exchange(&$0, with: [:]).values) }
    guard !channels.isEmpty else { return }
    for channel in channels { channel.close(promise: nil) }
    logger.warning(
      "closed connections whose certificate is no longer accepted",
      metadata: [
        "subject": "\(group.certificate.subject)", "connections": "\(channels.count)",
        "error": "\(rejection.reason)",
      ]
    )
  }
}
