package import MartletBase
package import MartletObjectStore
package import MartletReplica

/// An object that says that the cluster has stopped writing a history to this target. Any object with a later index reopens
/// the history. Its name sorts after all segments, so a listing of the newest ones includes it.
package struct ClosingEntry: Sendable {
  private let history: HistoryID
  package let index: LogIndex

  package init(of history: HistoryID, at index: LogIndex) {
    self.history = history
    self.index = index
  }

  /// Returns nil for any other object.
  package init?(_ listed: StoredObject, of history: HistoryID) {
    guard let number = listed.name.split(separator: "-").last.flatMap({ UInt64($0) }) else {
      return nil
    }
    self.init(of: history, at: LogIndex(number))
    guard name == listed.name else { return nil }
  }

  package var name: String { "\(BackupObject.logFolder(history))/closed-\(index)" }
}
