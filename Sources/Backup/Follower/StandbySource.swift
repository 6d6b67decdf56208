package import MartletBackupFormat
package import MartletBase
package import MartletCrypto
package import MartletObjectStore
package import MartletReplica

/// The backup that `--standby-of` names, with its keys. The methods block, and only read.
package struct StandbySource: Sendable {
  package let location: BackupLocation
  package let store: any ObjectStore
  package let schedule: PollSchedule
  let memory: MemoryPlan
  /// The keys that are known now.
  let keys: @Sendable () -> [SecretKey]

  /// `store` is the target of `location`.
  package init(
    _ location: BackupLocation,
    in store: any ObjectStore,
    pollInterval: Duration,
    memory: MemoryPlan = .unlimited,
    keys: @escaping @Sendable () -> [SecretKey]
  ) {
    self.location = location
    self.store = store
    self.keys = keys
    self.memory = memory
    schedule = PollSchedule(interval: pollInterval, isMetered: location.target.isMetered)
  }

  package func url(of history: HistoryID) -> String { "\(location.target)/\(history)" }

  /// The oldest first.
  package func bases(of history: HistoryID) throws -> [BackupObject] {
    try store.backupObjects(in: BackupObject.baseFolder(history))
  }

  /// The base snapshots of each history that the URL may mean. Histories without one are left out.
  package func basesByHistory() throws -> [[BackupObject]] {
    try location.histories(in: store).map { try bases(of: $0) }.filter { !$0.isEmpty }
  }

  /// Reads only the first block of `object`.
  package func description(of object: BackupObject) throws -> ObjectDescription {
    try ObjectDecoder(object, keys: keys()).readDescription(from: store)
  }
}
