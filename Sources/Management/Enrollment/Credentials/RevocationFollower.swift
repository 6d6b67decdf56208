import Logging
package import MartletInternalProto
package import MartletMember
import MartletProto
import MartletReplica
package import MartletTLS
import Synchronization

/// Puts the cluster's revocations into effect at the client port. It also runs in members that are not managed, such as a
/// standby that trusts the client authority of its primary. Thread-safe.
package final class RevocationFollower: Sendable {
  private let member: LocalMember
  private let tls: ServerTLS
  private let inEffect = Mutex((table: Martletpb.CredentialTable(), Revocations(.init())))

  package init(_ member: LocalMember, tls: ServerTLS) {
    self.member = member
    self.tls = tls
  }

  /// The background job.
  package func run() async {
    for await _ in member.status.tableChanges { update() }
  }

  /// Closes the connections of revoked certificates, and rejects new ones. Not on an event loop.
  package func update() {
    inEffect.withLock { inEffect in
      let table = member.status.credentials
      guard table != inEffect.table else { return }
      let revocations = Revocations(table)
      do throws(TLSError) {
        if revocations != inEffect.1 {
          try tls.override { $0.isRevoked = { revocations.contains($0) } }
        }
        inEffect = (table, revocations)
      } catch {
        member.logger.error("failed to apply the revocations", metadata: ["cause": "\(error)"])
      }
    }
  }
}

extension Revocations {
  func contains(_ certificate: CertificateSummary) -> Bool {
    contains(
      serial: certificate.serial,
      user: certificate.commonName,
      authority: certificate.issuer,
      issued: Int64(certificate.issued)
    )
  }
}

extension Martletpb.CredentialTable {
  /// Whether a member must replace this certificate in its administrator's file. A standby cannot record its certificates, so
  /// they are revoked with their user, and a replacement is valid only if it is issued after that revocation.
  package func requiresReplacement(of certificate: CertificateSummary, canRecord: Bool) -> Bool {
    if canRecord {
      return (record(of: certificate.serial)?.revoked ?? 0) != 0
    }
    let revoked: Int64 = users.first { $0.user == certificate.commonName }?.time ?? 0
    return WallClock.seconds() > revoked && Revocations(self).contains(certificate)
  }
}
