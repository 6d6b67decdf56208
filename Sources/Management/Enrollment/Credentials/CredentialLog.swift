import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletReplica
import MartletTLS
import MartletThreads

/// Changes the replicated table of credentials. Thread-safe.
struct CredentialLog: Sendable {
  let member: LocalMember
  let renewer: CertificateRenewer

  /// The most discovered certificates in one log entry.
  private static let discoveriesMax = 100

  var table: Martletpb.CredentialTable { member.status.credentials }

  /// The table that `change` would lead to now. Throws if it would be refused.
  func preview(_ change: Martletpb.CredentialChange) throws(RPCStatus) -> Martletpb.CredentialTable
  {
    var table = table
    let outcome = table.apply(
      Self.completed(change),
      auth: member.status.auth.current,
      members: member.status.memberList
    )
    try Self.check(outcome)
    return table
  }

  /// Proposes a change, and suspends until this member has applied it. After a timeout the outcome is unknown.
  func commit(_ change: Martletpb.CredentialChange) async throws(RPCStatus) {
    guard member.status.hasLeader else { throw RPCStatus(.noLeader) }
    _ = try preview(change)
    guard let outcome = await member.commit(Self.completed(change)) else {
      throw RPCStatus(.timeout)
    }
    try Self.check(outcome)
  }

  /// How long a call waits for the log or for other members.
  var patience: Duration { .nanoseconds(Int64(clamping: member.proposalTimeoutNanoseconds)) }

  private static func completed(_ change: Martletpb.CredentialChange) -> Martletpb.CredentialChange
  {
    var change = change
    change.id = .random(in: 1 ... .max)
    if change.time == 0 { change.time = Registrar.now }
    return change
  }

  static let urgentRotation = RPCStatus(
    .failedPrecondition,
    "the authorities are being replaced after a theft. Complete that first, with `martletctl "
      + "authority retire --force`"
  )

  private static func check(_ outcome: Martletpb.CredentialTable.Outcome) throws(RPCStatus) {
    switch outcome {
    case .applied: return
    case .outdated:
      throw RPCStatus(.aborted, "the authorities have changed in the meantime; try again")
    case .actorRevoked:
      throw RPCStatus(.permissionDenied, "the certificate of this connection is revoked")
    case .urgentRotation: throw urgentRotation
    default:
      let table = Martletpb.CredentialTable.self
      throw RPCStatus(
        .resourceExhausted,
        "the cluster records at most \(table.certificateCountMax) certificates and "
          + "\(table.tokenCountMax) tokens that have not expired. `martletctl token revoke --all` "
          + "frees the tokens, and a rotation of the authorities frees the certificates"
      )
    }
  }

  /// Revokes the certificates of deleted users and the tokens of former administrators, or only those of `user`.
  func revokeOverdue(of user: String? = nil) async throws(RPCStatus) {
    let table = table
    func overdue() -> [Martletpb.CredentialChange] {
      table.overdueRevocations(auth: member.status.auth.current, now: Registrar.now, of: user)
    }
    guard !overdue().isEmpty else { return }
    // The table and the users are published separately. After this, the users are not behind the table.
    if let failure = await member.linearizableReadFailure() { throw RPCStatus(failure) }
    for change in overdue() { try await commit(change) }
  }

  /// Records the certificates that the table lacks: the one in the administrator's file, and those that clients have
  /// presented to this member.
  func recordDiscoveries() async throws(RPCStatus) {
    let table = table
    guard let state = table.authorities else { return }
    var records: [Martletpb.CertificateRecord] = []
    if let own = renewer.administrator, var record = state.record(of: own.summary) {
      record.issuer = Martletpb.Actor(member: renewer.certificates.name)
      // A revocation of its user must not cover it again, even if this member's clock is behind.
      record.isDiscovered = !own.replacesRevoked
      records.append(record)
    }
    records += renewer.certificateUses.compactMap { state.record(of: $0.certificate) }
    let recorded = table.recordFinder()
    let now = Registrar.now
    records.removeAll { $0.expires < now || recorded($0.serial).map($0.outlasts) == false }
    guard !records.isEmpty else { return }
    try await commit(.init(certificates: Array(records.prefix(Self.discoveriesMax))))
  }
}

extension Martletpb.AuthorityState {
  /// The record of a discovered certificate; nil if it is not from one of the generations.
  func record(of certificate: CertificateSummary) -> Martletpb.CertificateRecord? {
    generation(named: certificate.issuer).map {
      Martletpb.CertificateRecord(
        serial: certificate.serial,
        user: certificate.commonName,
        generation: $0.number,
        issued: Int64(certificate.issued),
        expires: Int64(certificate.notAfter),
        isDiscovered: true
      )
    }
  }
}

extension Martletpb.CredentialChange {
  /// Replaces `previous`, and is refused if the table has another state by then.
  init(replacing previous: Martletpb.AuthorityState?, with next: Martletpb.AuthorityState) {
    self.init(
      authorities: next,
      previousLineage: previous?.lineage ?? "",
      previousEpoch: previous?.epoch ?? 0
    )
  }
}
