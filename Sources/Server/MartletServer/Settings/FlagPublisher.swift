import MartletBase
import MartletConfiguration
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletServices
import MartletThreads

/// Proposes the changes of `SharedFlags` in a managed cluster.
struct FlagPublisher: Sendable {
  private let member: LocalMember
  private let own: [ClusterSetting: String]

  private static let timeout = Duration.seconds(5)
  private static let retryInterval = Duration.seconds(1)

  init?(_ member: LocalMember, _ configuration: ServerConfiguration) {
    guard configuration.managed != nil else { return nil }
    self.member = member
    let effective = EffectiveSettings(configuration, SettingTable())
    own = Self.flags(in: Martletpb.MemberSettings(effective, of: member.memberID.rawValue))
  }

  /// Called before the member serves clients or requests its promotion. `run` alone could be too late: a flag is no longer shared
  /// once a newcomer is a voter. Only voters with peers leave it to `run`, so that a failed peer does not delay their start.
  func begin() async {
    guard mayPublish, let listed = member.status.memberList[member.memberID] else { return }
    let isNewcomer: Bool = listed.isLearner && !listed.isReadReplica
    if isNewcomer || (isConcerned && voters.count == 1) { _ = await publish() }
  }

  /// The background job. Flags change only at a start, so the member that has started last sees their final state.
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

  private var mayPublish: Bool {
    member.status.role.mayPropose && member.status.featureLevel >= .minimum
  }

  private var isConcerned: Bool {
    mayPublish && voters.contains(member.memberID)
      && (!own.isEmpty || member.status.settings.entries.contains { $0.flagOwner != .none })
  }

  /// Returns whether the settings match the voters' flags afterwards.
  private func publish() async -> Bool {
    guard await member.waitUntilUpToDate(), let shared = await collect() else { return false }
    let table: SettingTable = member.status.settings
    let requests: [Martletpb.SetSettingRequest] = shared.changes(to: table).map {
      .init(name: $0.setting.name, value: $0.value, flagOwner: $0.owner.rawValue)
    }
    guard !requests.isEmpty else { return true }
    member.proposeOwn(requests.map { (.setSetting, $0) })
    return await member.status.wait(atMost: Self.timeout) { [status = member.status] in
      shared.changes(to: status.settings).isEmpty
    }
  }

  /// Nil unless all voters respond.
  private func collect() async -> SharedFlags? {
    let voters: [MemberID] = voters
    var flags: [MemberID: [ClusterSetting: String]] = [:]
    if voters.contains(member.memberID) { flags[member.memberID] = own }
    for id in voters where id != member.memberID {
      let response = try? await member.peers.call(id, timeout: Self.timeout) {
        (peer, options) async throws(RPCError) in
        try await peer.effectiveSettings(.init(), options: options)
      }
      guard let response else { return nil }
      flags[id] = Self.flags(in: response)
    }
    return SharedFlags(flags)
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
