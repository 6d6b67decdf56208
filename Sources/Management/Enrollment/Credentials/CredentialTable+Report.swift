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

  private static let noticeSeconds: Int64 = 30 * 86_400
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
    let needed = neededCertificates(
      uses: observed.flatMap { $0.report?.certificateUses ?? [] },
      auth: auth,
      now: now
    )
    func notices(_ isMeant: (Martletpb.CertificateRecord) -> Bool) -> [Martletpb.CertificateNotice]
    {
      Array(needed.filter { $0.certificate.map(isMeant) == true }.prefix(Self.noticeCountMax))
    }
    return Martletpb.AuthorityReport(
      state: state,
      awaitedIDs: awaited(of: table).map(\.id.rawValue),
      excludedIDs: excluded(of: table).map(\.id.rawValue).filter { !reachable.contains($0) },
      outdated: notices { $0.generation != state.newest },
      expiring: notices { $0.expires <= now + Self.noticeSeconds }
    )
  }

  /// The valid certificates of existing users, in the order of their expiry, except those that a client has evidently
  /// replaced: the user has a later certificate, and this one is no longer in use.
  private func neededCertificates(
    uses: [Martletpb.CertificateUse],
    auth: AuthState,
    now: Int64
  ) -> [Martletpb.CertificateNotice] {
    let bySerial = Dictionary(grouping: uses, by: \.serial)
    let valid = certificates.filter {
      $0.revoked == 0 && $0.expires >= now && auth.user(AuthName($0.user.utf8)) != nil
    }
    // For each user, the latest issue or use of the certificates that last longer than the current one.
    var successors: [Holder: Int64] = [:]
    var needed: [Martletpb.CertificateNotice] = []
    for record in valid.sorted(by: { ($0.generation, $0.expires) > ($1.generation, $1.expires) }) {
      let own = bySerial[record.serial] ?? []
      let notice = Martletpb.CertificateNotice(
        certificate: record,
        isConnected: own.contains(where: \.isConnected),
        lastUsed: own.map(\.lastUsed).max() ?? 0
      )
      let holder = Holder(user: record.user, isMember: record.issuer?.member.isEmpty == false)
      let (used, successor) = (notice.lastUsed, successors[holder])
      // A member has replaced the only intended copy of its administrator's certificate.
      let isInUse = notice.isConnected || !holder.isMember && used > now - Self.recentSeconds
      if isInUse || used > successor ?? -1 { needed.append(notice) }
      successors[holder] = max(successor ?? 0, record.issued, used)
    }
    return needed.sorted { $0.certificate?.expires ?? 0 < $1.certificate?.expires ?? 0 }
  }
}
