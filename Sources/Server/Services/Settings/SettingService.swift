import MartletBase
import MartletConfiguration
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// The Settings service of one event loop.
final class SettingService: SettingsService {
  private let loop: RequestLoop
  private let own: any MemberSettingSource

  /// Longer than the limits that a member has for its own part, so that a hung target is no unreachable member.
  private static let peerTimeouts = (check: Duration.seconds(8), list: Duration.seconds(4))

  private static let checkedSettingsMax: Int = 100

  init(loop: RequestLoop, _ own: any MemberSettingSource) {
    self.loop = loop
    self.own = own
  }

  func callCancelled(_ call: ServerCall) {}

  func setSetting(_ request: IncomingMessage<Martletpb.SetSettingRequest.View>, _ call: ServerCall)
  {
    var message = Martletpb.SetSettingRequest(request.view)
    message.flagOwner = 0
    do throws(ConfigurationError) {
      message.value = try Self.stored(message.value, of: message.name)
    } catch {
      return call.finish(RPCStatus(.invalidSetting, details: error.message))
    }
    Task { [loop, own, message, id = call.id] in
      do throws(RPCStatus) {
        if !message.value.isEmpty, !message.skipsChecks {
          try await SettingService.check(message, own, loop.shared)
        }
        let encoded: [UInt8] = message.encoded()
        loop.calls.withCall(id) { call in
          encoded.withUnsafeBytes { loop.proposals.send(.setSetting, $0, call) }
        }
      } catch {
        loop.calls.finishCall(id, error)
      }
    }
  }

  func checkSettings(
    _ request: IncomingMessage<Martletpb.CheckSettingsRequest.View>,
    _ call: ServerCall
  ) {
    guard request.view.settings.count <= Self.checkedSettingsMax else {
      let details: String = "a request can check at most \(Self.checkedSettingsMax) settings"
      return call.finish(RPCStatus(.invalidSetting, details: details))
    }
    var response = Martletpb.CheckSettingsResponse(header: loop.shared.responseHeader)
    for setting in Martletpb.CheckSettingsRequest(request.view).settings {
      do throws(ConfigurationError) {
        response.settings.append(.init(value: try Self.stored(setting.value, of: setting.name)))
      } catch {
        response.settings.append(.init(problem: error.message))
      }
    }
    call.respond(with: response)
  }

  /// The text that the cluster stores for a value of a request.
  private static func stored(_ value: String, of name: String) throws(ConfigurationError) -> String
  {
    let setting = try ClusterSetting(name: name)
    return value.isEmpty ? "" : try setting.checked(value)
  }

  /// Throws if a reachable member refuses the value.
  private static func check(
    _ message: Martletpb.SetSettingRequest,
    _ own: any MemberSettingSource,
    _ shared: MemberContext
  ) async throws(RPCStatus) {
    if let failure = await shared.local.linearizableReadFailure() { throw RPCStatus(failure) }
    let proposed = Martletpb.Setting(name: message.name, value: message.value)
    let version: UInt64 = shared.status.settings.version
    let (ownRefusal, (shares, _)) = await concurrently {
      await own.refusal(of: proposed, after: version)
    } and: {
      await LoadReporter.fromPeers(shared, timeout: peerTimeouts.check) {
        (peer, options) async throws(RPCError) in
        try await peer.checkSetting(.init(version: version, proposed: proposed), options: options)
      }
    }
    var refusals: [(name: String, reason: String)] = shares.map { ($0.0, $0.1.refusal) }
    refusals.append((own.effective.configuration.name, ownRefusal ?? ""))
    let byReason = Dictionary(grouping: refusals.filter { !$0.reason.isEmpty }, by: \.reason)
    guard !byReason.isEmpty else { return }
    let clauses: [String] = byReason.map { reason, members in
      "at \(members.map(\.name).sorted().joined(separator: ", ")): \(reason)"
    }
    let reasons: String = clauses.sorted().joined(separator: "; ")
    throw RPCStatus(
      .failedPrecondition,
      "\(StatusKind.settingRefused.text) \(message.name) was not changed: \(reasons)"
    )
  }

  func listSettings(
    _ request: IncomingMessage<Martletpb.ListSettingsRequest.View>,
    _ call: ServerCall
  ) {
    Task { [loop, own, id = call.id] in
      let shared = loop.shared
      if shared.status.role.canConfirmReads,
        let failure = await shared.local.linearizableReadFailure()
      {
        return loop.calls.finishCall(id, RPCStatus(failure))
      }
      loop.calls.respond(id, await SettingService.list(own, shared))
    }
  }

  private static func list(
    _ own: any MemberSettingSource,
    _ shared: MemberContext
  ) async -> Martletpb.ListSettingsResponse {
    let (table, isBackupPaused) = shared.status.settingState
    let (ownShare, (shares, missing)) = await concurrently {
      await own.report(after: table.version)
    } and: {
      await LoadReporter.fromPeers(shared, timeout: peerTimeouts.list) {
        (peer, options) async throws(RPCError) in
        try await peer.effectiveSettings(.init(version: table.version), options: options)
      }
    }
    let members: [Martletpb.MemberSettings] = shares.map(\.1) + [ownShare]
    let settings: [Martletpb.Setting] = ClusterSetting.allCases.map { setting in
      table.entries.first { $0.name == setting.name }?.message ?? .init(name: setting.name)
    }
    return Martletpb.ListSettingsResponse(
      header: shared.responseHeader,
      settings: settings,
      members: members.sorted { ($0.name, $0.id) < ($1.name, $1.id) },
      missing: missing,
      isBackupPaused: isBackupPaused
    )
  }
}
