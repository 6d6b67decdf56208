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

  /// Longer than the limit that a member has for its own part.
  private static let peerTimeout: Duration = .seconds(4)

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
          let proposed = Martletpb.Setting(name: message.name, value: message.value)
          try await SettingCheck(own: own, shared: loop.shared).check(proposed)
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

  /// With the metadata `martlet-try-last-setting`, the call also fails if `setSetting` would reject the last setting after the others.
  func checkSettings(
    _ request: IncomingMessage<Martletpb.CheckSettingsRequest.View>,
    _ call: ServerCall
  ) {
    guard request.view.settings.count <= Self.checkedSettingsMax else {
      let details: String = "a request can check at most \(Self.checkedSettingsMax) settings"
      return call.finish(RPCStatus(.invalidSetting, details: details))
    }
    var response = Martletpb.CheckSettingsResponse(header: loop.shared.responseHeader)
    var valid: [Martletpb.Setting] = []
    for setting in Martletpb.CheckSettingsRequest(request.view).settings {
      do throws(ConfigurationError) {
        let value: String = try Self.stored(setting.value, of: setting.name)
        response.settings.append(.init(value: value))
        valid.append(.init(name: setting.name, value: value))
      } catch {
        response.settings.append(.init(problem: error.message))
      }
    }
    guard call.header(named: "martlet-try-last-setting") != nil,
      valid.count == response.settings.count, let last = valid.popLast(), !last.value.isEmpty
    else { return call.respond(with: response) }
    Task { [loop, own, valid, response, id = call.id] in
      do throws(RPCStatus) {
        try await SettingCheck(own: own, shared: loop.shared).check(last, after: valid)
        loop.calls.respond(id, response)
      } catch {
        loop.calls.finishCall(id, error)
      }
    }
  }

  /// The text that the cluster stores for a value of a request.
  private static func stored(_ value: String, of name: String) throws(ConfigurationError) -> String
  {
    let setting = try ClusterSetting(name: name)
    return value.isEmpty ? "" : try setting.checked(value)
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

  static func list(
    _ own: any MemberSettingSource,
    _ shared: MemberContext
  ) async -> Martletpb.ListSettingsResponse {
    let (table, isBackupPaused) = shared.status.settingState
    let (ownShare, (shares, missing)) = await concurrently {
      await own.report(after: table.version)
    } and: {
      await LoadReporter.fromPeers(shared, timeout: peerTimeout) {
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
