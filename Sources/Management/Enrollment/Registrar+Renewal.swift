import Logging
import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMember
package import MartletProto
package import MartletRPC
import MartletReplica
import MartletTLS

// The renewal of a certificate by its holder; `CredentialTable+Renewal.swift` has the rules.
extension Registrar {
  private static let certificateBytesMax: Int = 16 << 10

  /// `holder` has the common name and the serial number of the connection's certificate. The successor is for the key of the
  /// request's certificate, so it is useless to anybody who lacks that key, such as the client of a proxy. The member must
  /// have caught up with a quorum.
  package func renewCertificate(
    _ request: Martletpb.RenewCertificateRequest,
    of holder: Martletpb.Actor
  ) async throws(RPCStatus) -> Martletpb.RenewCertificateResponse {
    let authorities: Authorities = try await currentAuthorities()
    let (current, publicKey) = try verified(request.certificate, of: holder, authorities.state)
    var response = Martletpb.RenewCertificateResponse(
      header: member.memberHeader,
      authority: authorities.trustedClients,
      retiredAuthorities: authorities.state.retired,
      expires: current.expires,
      serial: current.serial
    )
    let decision: RenewalDecision = log.table.renewal(
      of: current,
      isForced: request.force,
      auth: member.status.auth.current,
      level: member.status.featureLevel,
      now: Self.now,
      random: .random(in: 0 ... .max)
    )
    switch decision {
    case .notDue: return response
    case .refuse(let refusal): throw Self.status(of: refusal)
    case .issue where isReadReplica:
      return try await delegate(.init(actor: holder, renewal: request)).renewal ?? response
    case .issue(let successor, let change):
      response.certificate = try sign(successor, publicKey: publicKey, authorities)
      response.expires = successor.expires
      response.serial = successor.serial
      guard let change else { return response }
      try await log.commit(change)
      member.logger.notice(
        "renewed a client certificate",
        metadata: ["user": .string(successor.user), "serial": .string(successor.serial)]
      )
      return response
    }
  }

  private func verified(
    _ certificate: String,
    of holder: Martletpb.Actor,
    _ state: Martletpb.AuthorityState
  ) throws(RPCStatus) -> (record: Martletpb.CertificateRecord, publicKey: String) {
    guard certificate.utf8.count <= Self.certificateBytesMax,
      let summary = try? CertificateSummary(certificate: certificate)
    else { throw .invalidArgument("the request must contain the caller's certificate in PEM") }
    guard let record = state.record(of: summary),
      let authority: String = state.generation(record.generation)?.clientCertificate,
      let publicKey = CertificateAuthority.publicKey(ofClient: certificate, signedBy: authority)
    else {
      throw .invalidArgument("this is not a client certificate from the cluster's own authority")
    }
    // An open connection may still have the predecessor.
    guard record.user == holder.user, record.includes(holder.serial) else {
      throw RPCStatus(
        .permissionDenied,
        "a certificate can be renewed only on a connection that uses it"
      )
    }
    return (record, publicKey)
  }

  private func sign(
    _ record: Martletpb.CertificateRecord,
    publicKey: String,
    _ authorities: Authorities
  ) throws(RPCStatus) -> String {
    let authority: CertificateAuthority = try keys(of: record.generation, in: authorities).client
    do {
      return try authority.issueForClient(
        user: record.user,
        publicKey: publicKey,
        validity: .seconds(record.expires - record.issued),
        serial: record.serial,
        now: Int(record.issued)
      ).certificate
    } catch {
      throw .invalidArgument("\(error)")
    }
  }

  private static func status(of refusal: RenewalDecision.Refusal) -> RPCStatus {
    let remedy: String = "an administrator can issue another with `martletctl user certificate`"
    return switch refusal {
    case .ended: RPCStatus(.permissionDenied, "the certificate is revoked, or its user is deleted")
    case .expired: RPCStatus(.permissionDenied, "the certificate has expired; \(remedy)")
    case .notRenewable:
      RPCStatus(
        .permissionDenied,
        "the certificate was issued without the right to renew it; an administrator can issue another with "
          + "`martletctl user certificate --renewable`"
      )
    case .urgentRotation:
      RPCStatus(
        .failedPrecondition,
        "the authorities are being replaced after a theft, so the certificate cannot be renewed; \(remedy)"
      )
    case .featureLevelTooLow:
      RPCStatus(
        .failedPrecondition,
        "renewals need Martlet 0.8.0 or later on all members; `martletctl status` shows which must be upgraded"
      )
    }
  }
}
