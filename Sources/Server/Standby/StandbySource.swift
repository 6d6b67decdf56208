import Glibc
import MartletBackup
import MartletConfiguration
import MartletCrypto
import MartletMember
import MartletMemberFiles
import MartletObjectStore
import MartletReplica

/// The backup that `--standby-of` names, with its keys. The methods block, and only read.
struct StandbySource: Sendable {
  let location: BackupLocation
  let store: any ObjectStore
  let keys: [SecretKey]

  init(_ configuration: ResolvedConfiguration) throws {
    do throws(ObjectStoreError) {
      location = try BackupLocation(configuration.source.standbyOf)
      store = try location.target.open { getenv($0).map { String(cString: $0) } }
    } catch {
      throw StartError.failed("--standby-of: \(error)")
    }
    keys = try configuration.backupKeyrings.map { try $0.keyFile().key }
  }

  func url(of history: HistoryID) -> String { "\(location.target)/\(history)" }

  /// The oldest first.
  func bases(of history: HistoryID) throws -> [BackupObject] {
    try store.backupObjects(in: BackupObject.baseFolder(history))
  }

  /// The base snapshots of each history that the URL may mean. Histories without one are left out.
  func basesByHistory() throws -> [[BackupObject]] {
    let histories =
      try location.history.map { [$0] } ?? store.folders().compactMap { HistoryID(name: $0) }
    return try histories.map { try bases(of: $0) }.filter { !$0.isEmpty }
  }

  /// Reads only the first block of `object`.
  func description(of object: BackupObject) throws -> ObjectDescription {
    var found: ObjectDescription?
    do {
      try ObjectDecoder(object, keys: keys).read(from: store) { part in
        if case .description(let description, _) = part { found = description }
        throw CancellationError()
      }
    } catch is CancellationError {}
    guard let found else { throw BackupError.truncated(object: object.name) }
    return found
  }
}
