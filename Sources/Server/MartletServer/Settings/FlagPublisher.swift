import MartletBase
import MartletConfiguration
import MartletMember
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletReplica
import MartletServices
import MartletThreads

/// The background job of a managed member that proposes the changes of `SharedFlags`.
struct FlagPublisher: Sendable {
  private let member: LocalMember
  private let own: [ClusterSetting: String]

  private static let peerTimeout = Duration.seconds(5)
  private static let retryInterval = Duration.seconds(1)

  init(_ member: LocalMember, _ configuration: ServerConfiguration) {
    self.member = member
    let effective = EffectiveSettings(configuration, SettingTable())
    own = Self.flags(in: Martletpb.MemberSettings(effective, of: member.memberID.rawValue))
  }

  /// Flags change only at a start, so the member that has started last sees their final state.
  func run() async {
    var settled: (voters: [MemberID], version: UInt64) = ([], 0)
    for await _ in member.status.tableChanges {
      while isConcerned, settled != (voters, member.status.settings.version) {
        let seen = (voters, member.status.settings.version)
        if await publish() {
          settled = seen
        } else if await !Task.pause(for: Self.retryInterval) {
          return
        }
      }
    }
  }

  private var voters: [MemberID] { member.status.memberList.voters.map(\.id) }

  private var isConcerned: Bool {
    let status = member.status
    return status.role.mayPropose && status.featureLevel >= .provenance
      && voters.contains(member.memberID)
      && (!own.isEmpty || status.settings.entries.contains { $0.flagOwner != .none })
  }

  /// Returns true if the settings need no change.
  private func publish() async -> Bool {
    guard await member.waitUntilUpToDate() else { return false }
    var flags: [MemberID: [ClusterSetting: String]] = [member.memberID: own]
    for id in voters where id != member.memberID {
      let response = try? await member.peers.call(id, timeout: Self.peerTimeout) {
        (peer, options) async throws(RPCError) in
        try await peer.effectiveSettings(.init(), options: options)
      }
      guard let response else { return false }
      flags[id] = Self.flags(in: response)
    }
    let requests: [Martletpb.SetSettingRequest] =
      SharedFlags(flags).changes(to: member.status.settings)
      .map { .init(name: $0.setting.name, value: $0.value, flagOwner: $0.owner.rawValue) }
    if !requests.isEmpty { member.proposeOwn(requests.map { (.setSetting, $0) }) }
    return requests.isEmpty
  }

  private static func flags(in report: Martletpb.MemberSettings) -> [ClusterSetting: String] {
    var flags: [ClusterSetting: String] = [:]
    for value in report.values where value.source == .flag && !value.value.isEmpty {
      guard let setting = SharedFlags.settings.first(where: { $0.name == value.name }) else {
        continue
      }
      flags[setting] = try? setting.checked(value.value)
    }
    return flags
  }
}
