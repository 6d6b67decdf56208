package import MartletInternalProto
package import MartletProto

/// The part of the table of credentials that decides whether a client certificate is accepted.
package struct Revocations: Hashable, Sendable {
  private struct Verdict: Hashable {
    let serial: CertificateSerial
    let isRevoked: Bool
  }

  /// By the names of the client authorities.
  private var generations: [String: UInt64] = [:]
  private var retired: Set<String> = []
  private var users: [String: Martletpb.UserRevocation] = [:]
  /// The recorded certificates, by `CertificateSerial.family`. It lacks the valid ones whose user has no revocation.
  private var verdicts: [String: [Verdict]] = [:]

  package init(_ table: Martletpb.CredentialTable) {
    guard let state = table.authorities else { return }
    for generation in state.generations { generations[generation.name] = generation.number }
    retired = Set(state.retired)
    for revocation in table.users { users[revocation.user] = revocation }
    for record in table.certificates where record.revoked != 0 || users[record.user] != nil {
      let serial = CertificateSerial(record.serial)
      verdicts[serial.family, default: []].append(
        Verdict(serial: serial, isRevoked: record.revoked != 0)
      )
    }
  }

  /// `authority` is the name of the certificate's issuer. The certificates of foreign authorities are never revoked.
  package func contains(serial: String, user: String, authority: String, issued: Int64) -> Bool {
    guard let generation = generations[authority] else { return retired.contains(authority) }
    let record = Martletpb.CertificateRecord(user: user, generation: generation, issued: issued)
    // A release without renewals records each certificate of a family separately.
    let related: [Verdict] = verdicts[CertificateSerial(serial).family, default: []].filter {
      $0.serial.isRelated(to: serial)
    }
    guard related.isEmpty else { return related.contains(where: \.isRevoked) }
    return users[user]?.covers(record) ?? false
  }
}
