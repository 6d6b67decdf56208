import Glibc
import MartletBackup
import MartletBase
package import MartletConfiguration
import MartletCrypto
import MartletMemberFiles
import MartletObjectStore
import MartletRaft
package import MartletReplica

/// The object store that a member backs up to, with the keys and the limits of its configuration.
///
/// Methods that read the store block, and throw `ObjectStoreError`.
package struct BackupTarget: Sendable {
  let store: any ObjectStore
  /// The first key encrypts.
  let keys: [SecretKey]
  let retention: Duration
  let bufferBytes: Int

  /// Reads the keys and the credentials, but makes no request. Nil if the member has no `--backup-url`.
  package init?(_ configuration: ResolvedConfiguration) throws(ConfigurationError) {
    let source = configuration.source
    guard !source.backupURL.isEmpty else { return nil }
    do {
      store = try ObjectStoreURL(source.backupURL).open { getenv($0).map { String(cString: $0) } }
    } catch {
      throw .invalid("--backup-url: \(error).")
    }
    do {
      keys = try configuration.backupKeyrings.map { try $0.keyFile().key }
    } catch {
      throw .invalid("cannot read the backup's key: \(error).")
    }
    retention = source.backupRetention
    bufferBytes = source.backupBufferBytes
  }

  /// Makes the replica keep the entries that are not uploaded yet. Call it before the replica's first turn.
  package func holdLog(of machine: ReplicaMachine) {
    machine.holdLogForBackup(bytesMax: bufferBytes)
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
  }

  private static let endingEntriesMax = 64

  /// Reads a whole segment, or the beginning of a base snapshot. Also throws `BackupError`.
  func ending(of object: BackupObject) throws -> Ending {
    try ending(of: object, keys: keys)
  }

  /// Whether a base snapshot begins intact, and is encrypted as a new one would be.
  func isReadableWithFirstKey(_ base: BackupObject) throws -> Bool {
    do {
      _ = try ending(of: base, keys: Array(keys.prefix(1)))
      return true
    } catch is BackupError {
      return false
    }
  }

  private func ending(of object: BackupObject, keys: [SecretKey]) throws -> Ending {
    var ending: Ending?
    let decoder = ObjectDecoder(object, keys: keys, requiresEncryption: !keys.isEmpty)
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
    } catch is CancellationError {}
    guard let ending else { throw BackupError.truncated(object: object.name) }
    return ending
  }
}

extension RestorePoint {
  /// The point after which a listing includes the segments that end at this one.
  var justBefore: RestorePoint { RestorePoint(index: index - 1, revision: revision, time: time) }
}
