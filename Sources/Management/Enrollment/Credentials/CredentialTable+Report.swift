package import MartletAuth
import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
import MartletReplica

extension Martletpb.CredentialTable {
  /// A member's renewal of its administrator's file does not replace root's other certificates.
  private struct Holder: Hashable {
    let user: String
    let isMember: Bool
  }

  /// A holder's valid certificates that last longer than a given one. The times are in seconds since 1970.
  private struct Successors {
    var firstIssue: Int64
    var lastUse: Int64
    /// Whether one of them is not due for renewal itself.
    var areFresh: Bool
  }

  /// The time that a client may take to notice the files of a successor.
  private static let switchSeconds: Int64 = 10
  /// How long after its last use a certificate counts as in use. Some clients of its user may have the successor already.
  private static let recentSeconds: Int64 = 600
  /// The most certificates of each kind in a report.
  private static let noticeCountMax = 1000

  /// Describes the authorities, and the certificates that need attention; nil if no authorities are recorded. `observed`
  /// has the members' reports. `now` is in seconds since 1970.
  package func report(
    members table: MemberTable,
    observed: [Martletpb.ObservedMember],
    auth: AuthState,
    now: Int64
  ) -> Martletpb.AuthorityReport? {
    guard var state = authorities else { return nil }
    for index in state.generations.indices { state.generations[index].sealedKeys = [] }
    let reachable = Set(observed.filter(\.isReachable).compactMap { $0.listed?.member?.id })
    let uses: [Martletpb.CertificateUse] = observed.flatMap { $0.report?.certificateUses ?? [] }
    // A retirement locks clients out at once, so any recent use counts.
    let outdated = neededCertificates(uses: uses, auth: auth, now: now, countsEarlierUses: true)
      .filter { $0.certificate?.generation != state.newest && $0.expires >= now }
    let expiring = neededCertificates(uses: uses, auth: auth, now: now)
      .filter { $0.expires <= now + ClientCertificateState.noticeSecondsMax }
    return Martletpb.AuthorityReport(
      state: state,
      awaitedIDs: awaited(of: table).map(\.id.rawValue),
      excludedIDs: excluded(of: table).map(\.id.rawValue).filter { !reachable.contains($0) },
      outdated: Array(outdated.prefix(Self.noticeCountMax)),
      expiring: Array(expiring.prefix(Self.noticeCountMax))
    )
  }

  /// The certificates on which clients of existing users may depend: those that need action first, and otherwise in the
  /// order of their expiry. It omits one that has a successor and is no longer in use. `countsEarlierUses` says whether a
  /// recent use counts although it preceded the successor's issue.
  package func neededCertificates(
    uses: [Martletpb.CertificateUse],
    auth: AuthState,
    now: Int64,
    countsEarlierUses: Bool = false
  ) -> [Martletpb.CertificateNotice] {
    let bySerial = Dictionary(grouping: uses, by: \.serial)
    var serials: Set<String> = []
    let records = (certificates + uses.compactMap { $0.expired ?? $0.superseded }).filter {
      serials.insert($0.serial).inserted && $0.revoked == 0
        && auth.user(AuthName($0.user.utf8)) != nil
    }
    var successors: [Holder: Successors] = [:]
    var needed: [Martletpb.CertificateNotice] = []
    for record in records.sorted(by: { ($0.generation, $0.expires) > ($1.generation, $1.expires) })
    {
      let own = bySerial[record.serial] ?? []
      let holder = Holder(user: record.user, isMember: record.issuer?.member.isEmpty == false)
      let later: Successors? = successors[holder]
      let notice = Martletpb.CertificateNotice(
        certificate: record,
        isConnected: own.contains(where: \.isConnected),
        lastUsed: own.map(\.lastUsed).max() ?? 0,
        hasSuccessor: later?.areFresh == true
      )
      let state = ClientCertificateState(notice, now: now)
      if record.expires >= now {
        successors[holder] = Successors(
          firstIssue: min(later?.firstIssue ?? .max, record.issued),
          lastUse: max(later?.lastUse ?? 0, notice.lastUsed),
          areFresh: notice.hasSuccessor || state == .valid
        )
      }
      guard state != .expired else { continue }
      if let later, !notice.isConnected {
        // A member has replaced the only intended copy of its administrator's certificate.
        let isRecent: Bool = !holder.isMember && notice.lastUsed > now - Self.recentSeconds
        let isAfterIssue: Bool = notice.lastUsed > later.firstIssue &+ Self.switchSeconds
        let isInUse: Bool =
          isRecent
          ? isAfterIssue || countsEarlierUses : isAfterIssue && notice.lastUsed > later.lastUse
        guard isInUse else { continue }
      }
      needed.append(notice)
    }
    func rank(_ notice: Martletpb.CertificateNotice) -> (Int, Int64) {
      (ClientCertificateState(notice, now: now).needsAction ? 0 : 1, notice.expires)
    }
    return needed.sorted { rank($0) < rank($1) }
  }
}
