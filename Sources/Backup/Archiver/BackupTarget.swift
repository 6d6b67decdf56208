import MartletBackupFormat
import MartletBase
import MartletCrypto
package import MartletObjectStore
import MartletRaft
import MartletReplica

/// The object store that a member backs up to, with the keys and the limits of its configuration.
///
/// Methods that read the store block, and throw `ObjectStoreError`.
package struct BackupTarget: Sendable {
  let store: any ObjectStore
  let location: ObjectStoreURL
  let keys: any BackupKeys
  let retention: Duration
  let uploadInterval: Duration
  let verifyInterval: Duration
  let bufferBytes: Int

  /// `store` is the one at `location`.
  package init(
    _ store: any ObjectStore,
    at location: ObjectStoreURL,
    keys: any BackupKeys,
    retention: Duration,
    uploadInterval: Duration,
    verifyInterval: Duration,
    bufferBytes: Int
  ) {
    self.store = store
    self.location = location
    self.keys = keys
    self.retention = retention
    self.uploadInterval = uploadInterval
    self.verifyInterval = verifyInterval
    self.bufferBytes = bufferBytes
  }

  /// The URL of a history, or of the target if there is none.
  func url(of history: HistoryID?) -> String { history.map { "\(store.url)/\($0)" } ?? store.url }
}

// MARK: Listing

extension BackupTarget {
  /// The oldest first.
  func bases(of history: HistoryID) throws -> [BackupObject] {
    try store.prepare()
    return try store.backupObjects(in: BackupObject.baseFolder(history))
  }

  /// The segments that end later than `point`, the oldest first.
  func segments(
    of history: HistoryID,
    after point: RestorePoint?,
    countMax: Int? = nil
  ) throws -> [BackupObject] {
    try store.backupObjects(
      in: BackupObject.logFolder(history),
      after: point.map { BackupObject.segmentName(of: history, after: $0) },
      countMax: countMax
    )
  }

  /// Like `bases(of:)`, for a store that lists new objects late: those of `recent` that can be read are added.
  func bases(of history: HistoryID, including recent: [BackupObject]) throws -> [BackupObject] {
    try adding(recent.filter { $0.kind == .base }, to: try bases(of: history))
  }

  /// The segments that end later than `point`, including those of `recent` that can be read but are not listed yet.
  func segments(
    of history: HistoryID,
    after point: RestorePoint,
    including recent: [BackupObject]
  ) throws -> [BackupObject] {
    let later = recent.filter { $0.kind != .base && $0.end.index > point.index }
    return try adding(later, to: try segments(of: history, after: point))
  }

  /// `listed` and those of `recent` that exist, the oldest first.
  func adding(_ recent: [BackupObject], to listed: [BackupObject]) throws -> [BackupObject] {
    let names = Set(listed.map(\.name))
    let found = try recent.filter { try !names.contains($0.name) && exists($0) }
    return found.isEmpty ? listed : (listed + found).sorted { $0.end.index < $1.end.index }
  }

  private func exists(_ object: BackupObject) throws -> Bool {
    do {
      try store.read(object.name) { _ in throw CancellationError() }
    } catch let error as ObjectStoreError where !error.concernsAccess {
      return false
    } catch is CancellationError {}
    return true
  }

  /// The newest base snapshot and the newest segment. A history may have millions of segments, so the listing begins
  /// at the `known` one or in the hour of `clock`, and goes further back only if it finds none.
  func newestObjects(
    of history: HistoryID,
    known: BackupObject?,
    clock: Timestamp
  ) throws -> (base: BackupObject?, segment: BackupObject?) {
    let base = try bases(of: history).last
    let hours = [clock, base?.end.time].compactMap { time in
      time.map { RestorePoint(index: .zero, revision: Revision(0), time: $0) }
    }
    let points = hours + (known.map { [$0.end.justBefore] } ?? [])
    let starts = Set(points.map { BackupObject.segmentName(of: history, after: $0) })
    for start: String? in starts.sorted(by: >) + [nil] {
      var newest: BackupObject?
      try store.list(BackupObject.logFolder(history), after: start) { listed in
        newest = BackupObject(listed) ?? newest
        return true
      }
      if let newest { return (base, newest) }
    }
    return (base, nil)
  }
}

// MARK: Reading

extension BackupTarget {
  /// The end of an object.
  struct Ending: Sendable {
    var position: StreamPosition
    /// The last entries of a segment.
    var entries: [Entry] = []
    /// 0 if the object is not encrypted.
    var keyFingerprint: UInt64 = 0
  }

  private static let endingEntriesMax = 64

  /// Whether a base snapshot begins intact, and is encrypted as a new one would be: with `key`, or not at all.
  func isReadable(_ base: BackupObject, with key: SecretKey?) throws -> Bool {
    do {
      return try ending(of: base).keyFingerprint == key?.fingerprint ?? 0
    } catch is BackupError {
      return false
    }
  }

  /// Reads a whole segment, or the beginning of a base snapshot. Throws `BackupError` if the object is unusable.
  func ending(of object: BackupObject) throws -> Ending {
    var ending: Ending?
    let decoder = ObjectDecoder(object, keys: keys.known)
    do {
      try decoder.read(from: store) { part in
        switch part {
        case .description(let description, _):
          ending = Ending(position: description.end)
          if object.kind == .base { throw CancellationError() }
        case .entries(let entries): ending?.entries = Array(entries.suffix(Self.endingEntriesMax))
        case .records: break
        }
      }
    } catch let error as ObjectStoreError where !error.concernsAccess {
      throw BackupError.damaged(object: object.name, reason: "\(error)")
    } catch is CancellationError {}
    ending?.keyFingerprint = decoder.keyFingerprint
    guard let ending else { throw BackupError.truncated(object: object.name) }
    return ending
  }
}

extension RestorePoint {
  /// The position without its term and its hash, which a name does not contain.
  var position: StreamPosition {
    StreamPosition(index: index, term: .zero, revision: revision, time: time, hash: 0)
  }

  /// The point after which a listing includes the segments that end at this one.
  var justBefore: RestorePoint { RestorePoint(index: index - 1, revision: revision, time: time) }
}
