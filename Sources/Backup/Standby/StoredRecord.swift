import Synchronization

/// A standby's record and its file. Thread-safe; the methods may wait for the disk.
final class StoredRecord: Sendable {
  private let record: Mutex<StandbyRecord>
  private let dataDirectory: String

  init(_ record: StandbyRecord, dataDirectory: String) {
    self.record = Mutex(record)
    self.dataDirectory = dataDirectory
  }

  var current: StandbyRecord { record.withLock { $0 } }

  func update(_ change: (inout StandbyRecord) -> Void) throws {
    try record.withLock { record in
      var changed = record
      change(&changed)
      do {
        try changed.write(in: dataDirectory)
      } catch {
        // The file may have been replaced although the sync of its directory failed.
        try? record.write(in: dataDirectory)
        throw error
      }
      record = changed
    }
  }
}
