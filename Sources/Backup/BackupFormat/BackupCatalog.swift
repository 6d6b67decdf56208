package import MartletBase
package import MartletObjectStore
package import MartletReplica

/// The objects of one history, and the states that can be restored from them, according to their names.
package struct BackupCatalog: Sendable {
  /// A span of the history without a gap. Every state in it can be restored.
  package struct Window: Hashable, Sendable {
    package var first: RestorePoint
    package var last: RestorePoint
  }

  /// About a year of one segment per second.
  static let objectsMax = 32 << 20

  package let history: HistoryID
  /// Both lists ascend by their last index.
  package let bases: [BackupObject]
  /// Segments overlap when two members have uploaded the same entries, around a change of the leader.
  package let segments: [BackupObject]

  package init(_ history: HistoryID, objects: [BackupObject]) {
    let sorted = objects.sorted { ($0.end.index, $0.start) < ($1.end.index, $1.start) }
    self.history = history
    bases = sorted.filter { $0.kind == .base }
    segments = sorted.filter { $0.kind != .base }
  }

  /// Lists the history. Objects with other names are ignored.
  package init(_ history: HistoryID, in store: any ObjectStore) throws {
    self.init(history, objects: try store.backupObjects(in: history.description))
  }

  package var isEmpty: Bool { bases.isEmpty && segments.isEmpty }

  /// The latest state that can be restored.
  package var latest: RestorePoint? {
    bases.last.map { chain(after: $0.end.index).last?.end ?? $0.end }
  }

  /// The oldest first.
  package var windows: [Window] {
    var windows: [Window] = []
    for base in bases where base.end.index > windows.last?.last.index ?? .zero {
      windows.append(
        Window(first: base.end, last: chain(after: base.end.index).last?.end ?? base.end)
      )
    }
    return windows
  }

  /// The segments that continue the state at `index` without a gap, in order. A segment may begin with entries that the
  /// previous one has too, and a reader must skip them.
  package func chain(after index: LogIndex) -> [BackupObject] {
    var chain: [BackupObject] = []
    for segment in segments where segment.end.index > chain.last?.end.index ?? index {
      // A segment that leaves a gap may still be covered by a later, longer one.
      if segment.start <= chain.last?.end.index ?? index { chain.append(segment) }
    }
    return chain
  }
}

extension [BackupCatalog] {
  /// The most recent last.
  func sortedByEnd() -> [BackupCatalog] {
    sorted { $0.latest?.time ?? .unknown < $1.latest?.time ?? .unknown }
  }
}

extension ObjectStore {
  /// The objects of a backup below `folder` whose names sort after `start`; at most `countMax` of them.
  /// `other` gets the objects that are neither base snapshots nor segments.
  package func backupObjects(
    in folder: String,
    after start: String? = nil,
    countMax: Int? = nil,
    other: (StoredObject) -> Void = { _ in }
  ) throws -> [BackupObject] {
    var objects: [BackupObject] = []
    try list(folder, after: start) { listed in
      if let object = BackupObject(listed) { objects.append(object) } else { other(listed) }
      guard objects.count <= BackupCatalog.objectsMax else {
        throw BackupError.tooManyObjects(url: url)
      }
      return objects.count != countMax
    }
    return objects
  }
}
