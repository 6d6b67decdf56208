import MartletBase
import MartletInternalProto
package import MartletProto

// The effects of log entries on the settings.
extension ReplicatedTables {
  /// Whether `backup-url` comes from another cluster, which may still write there.
  package var isBackupPaused: Bool { settings[SettingTable.backupURLName] != nil && !ownsBackup }

  /// `request` is nil if it could not be decoded. The response has no header.
  mutating func apply(
    _ request: Martletpb.SetSettingRequest?,
    by author: String
  ) throws(RequestError) -> Martletpb.SetSettingResponse {
    guard featureLevel >= .safeguards else { throw .featureLevelTooLow }
    var table = settings
    let owner = MemberID(featureLevel >= .provenance ? request?.flagOwner ?? 0 : 0)
    guard let request,
      table.set(request.name, to: request.value, by: author, at: clock, flagOwner: owner)
    else {
      throw .invalidSetting
    }
    let previous: String = settings[request.name] ?? ""
    if table != settings { settings = table }
    if request.name == SettingTable.backupURLName { ownsBackup = !request.value.isEmpty }
    let setting = Martletpb.Setting(
      name: request.name,
      value: request.value,
      author: author,
      time: clock.milliseconds
    )
    return Martletpb.SetSettingResponse(setting: setting, previousValue: previous)
  }

  /// A copy pauses the backup, and so does a forced recovery, whose dropped members may be alive.
  mutating func applyBeginHistory(_ request: InternalRequest) {
    let previous: HistoryID? = history
    history = HistoryID.applying(request, to: history)
    if history != previous { backup?.suspectIndex = 0 }
    guard ownsBackup,
      (try? Etcdserverpb.BeginHistoryRequest(decoding: request.request))?.isRecovery == true
    else { return }
    ownsBackup = false
    settings.advance()
  }
}

extension SettingTable {
  init(stored bytes: [UInt8]) throws(RequestError) {
    guard let table = SettingTable(decoding: bytes) else { throw .invalidSetting }
    self = table
  }
}

extension SettingTable.Entry {
  package var message: Martletpb.Setting {
    Martletpb.Setting(
      name: name,
      value: value,
      author: author,
      time: time.milliseconds,
      flagOwner: flagOwner.rawValue
    )
  }
}
