import MartletBase
import MartletConfiguration
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// Finds out whether the reachable members can use the value of a setting. It stores nothing.
struct SettingCheck: Sendable {
  /// A member's name, and why it rejects a value. The reason is empty if it accepts the value.
  private typealias Verdict = (name: String, reason: String)

  /// Longer than the limit that a member has for its own part, so that a hung target is no unreachable member.
  private static let peerTimeout: Duration = .seconds(8)
  /// Whether one of these is valid depends on the other.
  private static let compaction: [ClusterSetting] = [.autoCompactionMode, .autoCompactionRetention]

  let own: any MemberSettingSource
  let shared: MemberContext

  /// Throws if a member would reject `proposed` once the changes `earlier` are stored.
  func check(
    _ proposed: Martletpb.Setting,
    after earlier: [Martletpb.Setting] = []
  ) async throws(RPCStatus) {
    if let failure = await shared.local.linearizableReadFailure() { throw RPCStatus(failure) }
    // A member tries a value with the stored settings, which lack the earlier changes.
    let verdicts: [Verdict]
    if let setting = Self.compaction.first(where: { $0.name == proposed.name }),
      earlier.contains(where: { change in Self.compaction.contains { $0.name == change.name } })
    {
      verdicts = await predictVerdicts(onCompaction: setting, after: earlier + [proposed])
    } else {
      verdicts = await askMembers(about: proposed)
    }
    let byReason = Dictionary(grouping: verdicts.filter { !$0.reason.isEmpty }, by: \.reason)
    guard !byReason.isEmpty else { return }
    let clauses: [String] = byReason.map { reason, members in
      "at \(members.map(\.name).sorted().joined(separator: ", ")): \(reason)"
    }
    let reasons: String = clauses.sorted().joined(separator: "; ")
    throw RPCStatus(
      .failedPrecondition,
      "\(StatusKind.settingRefused.text) \(proposed.name) was not changed: \(reasons)"
    )
  }

  private func askMembers(about proposed: Martletpb.Setting) async -> [Verdict] {
    let version: UInt64 = shared.status.settings.version
    let (ownRefusal, (shares, _)) = await concurrently {
      await own.refusal(of: proposed, after: version)
    } and: {
      await LoadReporter.fromPeers(shared, timeout: Self.peerTimeout) {
        (peer, options) async throws(RPCError) in
        try await peer.checkSetting(.init(version: version, proposed: proposed), options: options)
      }
    }
    let peers: [Verdict] = shares.map { ($0.0, $0.1.refusal) }
    return peers + [(own.effective.configuration.name, ownRefusal ?? "")]
  }

  /// A member's verdict on the compaction depends only on the two settings and on its flags for them, which it reports.
  private func predictVerdicts(
    onCompaction setting: ClusterSetting,
    after changes: [Martletpb.Setting]
  ) async -> [Verdict] {
    var changed: SettingTable = shared.status.settings
    for change in changes { changed.set(change.name, to: change.value) }
    return await SettingService.list(own, shared).members.map { member -> Verdict in
      let flags: [Martletpb.EffectiveSetting] = member.values.filter { $0.source == .flag }
      guard !flags.contains(where: { $0.name == setting.name }) else { return (member.name, "") }
      var table: SettingTable = changed
      for flag in flags { table.set(flag.name, to: flag.value) }
      return (member.name, EffectiveSettings(ServerConfiguration(), table)[setting].problem ?? "")
    }
  }
}
