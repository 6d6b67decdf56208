package import MartletAuth
import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto

// The effect of a `CredentialChange`.
extension Martletpb.CredentialTable {
  package typealias Outcome = Martletpb.CredentialReceipt.Outcome

  package static let metadataKey = "replica.credentials"
  package static let certificateCountMax = 10_000
  package static let tokenCountMax = 1000
  static let userCountMax = 10_000
  /// The room beyond `certificateCountMax` for certificates that are revoked or replaced after a theft.
  static let reservedCertificateCount = 1000
  static let receiptCountMax = 1024
  /// How long an expired credential stays in the lists.
  static let expiredSecondsMax: Int64 = 7 * 86_400

  /// Nil if the change has not been applied, or long ago.
  package func outcome(of change: UInt64) -> Outcome? {
    receipts.last { $0.id == change }?.outcome
  }

  /// Applies a change once, and records its outcome.
  @discardableResult
  package mutating func apply(
    _ change: Martletpb.CredentialChange,
    auth: AuthState,
    members: MemberTable
  ) -> Outcome {
    if let earlier = outcome(of: change.id) { return earlier }
    var changed = self
    let outcome = refusal(of: change) ?? changed.make(change, auth: auth, members: members)
    if outcome == .applied { self = changed }
    receipts = receipts.suffix(Self.receiptCountMax - 1) + [.init(id: change.id, outcome: outcome)]
    return outcome
  }

  /// The proposing member may not have known yet that the caller's certificate is revoked.
  private func refusal(of change: Martletpb.CredentialChange) -> Outcome? {
    if change.authorities != nil {
      let current = authorities ?? .init()
      guard current.lineage == change.previousLineage, current.epoch == change.previousEpoch else {
        return .outdated
      }
    }
    guard let actor = change.actor else { return nil }
    let used = record(of: actor.serial)
    if let used, used.revoked != 0 { return .actorRevoked }
    guard let state = authorities, state.isUrgent, change.authorities == nil else { return nil }
    // A thief must not obtain credentials that outlast the retirement.
    let issues = change.token != nil || change.certificates.contains { !$0.isDiscovered }
    return issues && used?.generation != state.newest ? .urgentRotation : nil
  }

  private mutating func make(
    _ change: Martletpb.CredentialChange,
    auth: AuthState,
    members: MemberTable
  ) -> Outcome {
    if let state = change.authorities { replaceAuthorities(with: state, change) }
    let isUrgent = change.authorities != nil || !change.revokedSerial.isEmpty
    let room = Self.certificateCountMax + (isUrgent ? Self.reservedCertificateCount : 0)
    for record in (change.renewed.map { [$0] } ?? []) + change.certificates {
      guard authorities?.generation(record.generation) != nil else { return .outdated }
      guard add(record, room: room, now: change.time) else { return .tableFull }
    }
    if let renewed = change.renewed, hasEnded(renewed, auth: auth) { return .actorRevoked }
    if let token = change.token, !add(token, now: change.time) { return .tableFull }
    guard revoke(by: change, auth: auth) else { return .tableFull }
    if let progress = change.progress {
      self.members.removeAll {
        $0.memberID == progress.memberID || members[MemberID($0.memberID)] == nil
      }
      if members[MemberID(progress.memberID)] != nil { self.members.append(progress) }
    }
    return .applied
  }

  /// Forgets the credentials of the generations that are no longer trusted.
  private mutating func replaceAuthorities(
    with state: Martletpb.AuthorityState,
    _ change: Martletpb.CredentialChange
  ) {
    if let previous = authorities, previous.lineage != state.lineage {
      self = Self(requiresTokenRecords: true)
    } else if let previous = authorities, previous.oldest != state.oldest {
      // The oldest generation signs the tokens.
      revokeTokens(change) { _ in true }
      requiresTokenRecords = true
    }
    authorities = state
    certificates.removeAll { state.generation($0.generation) == nil }
    users.removeAll { $0.generation < state.oldest }
  }

  // MARK: Records

  /// The record of the certificate with this serial number, or of its family.
  package func record(of serial: String) -> Martletpb.CertificateRecord? {
    certificates.first { $0.includes(serial) }
  }

  /// `record(of:)` for many serial numbers.
  package func recordFinder() -> (_ serial: String) -> Martletpb.CertificateRecord? {
    let families = Dictionary(grouping: certificates) { CertificateSerial($0.serial).family }
    return { serial in families[CertificateSerial(serial).family]?.first { $0.includes(serial) } }
  }

  private mutating func add(_ record: Martletpb.CertificateRecord, room: Int, now: Int64) -> Bool {
    if let index = certificates.firstIndex(where: { $0.includes(record.serial) }) {
      certificates[index].extend(to: record)
      return true
    }
    // A revoked certificate is kept while there is room, because `now` may come from a clock that is ahead.
    certificates.removeAll { $0.revoked == 0 && $0.expires < now &- Self.expiredSecondsMax }
    if certificates.count >= room { certificates.removeAll { $0.expires < now } }
    guard certificates.count < room else { return false }
    var record = record
    if record.isDiscovered, let revocation = users.first(where: { $0.covers(record) }) {
      record.revoked = revocation.time
      record.revoker = revocation.revoker
    }
    certificates.append(record)
    return true
  }

  private mutating func add(_ token: Martletpb.TokenRecord, now: Int64) -> Bool {
    let limit = tokens.count < Self.tokenCountMax ? now &- Self.expiredSecondsMax : now
    // A revoked token must not become valid by losing its record.
    if tokens.contains(where: { $0.revoked != 0 && $0.expires < limit }) {
      requiresTokenRecords = true
    }
    tokens.removeAll { $0.expires < limit }
    if tokens.count >= Self.tokenCountMax, tokens.contains(where: { $0.revoked != 0 }) {
      tokens.removeAll { $0.revoked != 0 }
      requiresTokenRecords = true
    }
    guard tokens.count < Self.tokenCountMax else { return false }
    tokens.append(token)
    return true
  }

  // MARK: Revocations

  /// Returns false if there is no room for a user's revocation.
  private mutating func revoke(by change: Martletpb.CredentialChange, auth: AuthState) -> Bool {
    let serial = change.revokedSerial
    let user = change.revokedUser
    if !user.isEmpty {
      users.removeAll { $0.user == user }
      guard users.count < Self.userCountMax else { return false }
      let generation = authorities?.newest ?? 0
      users.append(
        .init(user: user, time: change.time, generation: generation, revoker: change.actor)
      )
    }
    var serials: Set<String> = []
    // The users who may have issued tokens below feature level 7, which have no record of their issuer.
    var earlierUsers: [String] = user.isEmpty ? [] : [user]
    for (index, record) in certificates.enumerated()
    where record.revoked == 0 && (record.includes(serial) || record.user == user) {
      certificates[index].revoked = max(1, change.time)
      certificates[index].revoker = change.actor
      serials.insert(record.serial)
      if record.isDiscovered { earlierUsers.append(record.user) }
    }
    func isRevoked(_ issuer: Martletpb.Actor) -> Bool {
      !user.isEmpty && issuer.user == user
        || serials.contains(where: CertificateSerial(issuer.serial).isRelated)
    }
    revokeTokens(change) { token in
      change.revokesAllTokens || token.id == change.revokedTokenID
        || token.issuer.map(isRevoked) == true
    }
    if change.revokesAllTokens
      || earlierUsers.contains(where: { auth.user(AuthName($0.utf8))?.isRoot != false })
    {
      requiresTokenRecords = true
    }
    return true
  }

  private mutating func revokeTokens(
    _ change: Martletpb.CredentialChange,
    where isMeant: (Martletpb.TokenRecord) -> Bool
  ) {
    for (index, token) in tokens.enumerated() where token.revoked == 0 && isMeant(token) {
      tokens[index].revoked = max(1, change.time)
      tokens[index].revoker = change.actor
    }
  }

  /// Whether a token with a valid signature is revoked.
  package func isRevoked(token id: UInt64) -> Bool {
    tokens.first { $0.id == id }.map { $0.revoked != 0 } ?? requiresTokenRecords
  }
}

extension Martletpb.UserRevocation {
  func covers(_ record: Martletpb.CertificateRecord) -> Bool {
    record.user == user && record.issued <= time && record.generation <= generation
  }
}
