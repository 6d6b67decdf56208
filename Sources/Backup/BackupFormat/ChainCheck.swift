import MartletBase
import MartletReplica

/// Reads a base snapshot and the segments after it without applying them, up to the first that is unusable.
struct ChainCheck {
  /// The state that the last intact object describes at its end; nil if the base snapshot is unusable.
  private(set) var position: StreamPosition?
  private(set) var isEncrypted = false
  private(set) var failure: ObjectFailure?

  var end: RestorePoint? { position.map { RestorePoint($0) } }

  /// Throws only local errors and cancellations.
  init(
    _ base: BackupObject,
    _ chain: [BackupObject],
    in source: BackupSource,
    progress: BackupProgress
  ) throws {
    let phase = "finding the latest restorable point"
    let totalBytes = ([base] + chain).storedBytes
    do {
      let snapshot = try ObjectPrefetcher(
        [base],
        from: source.store,
        keys: source.keys,
        memory: source.memory
      )
      let first = try snapshot.skip(base) { try progress(phase, snapshot.storedBytes, totalBytes) }
      position = first.description.end
      isEncrypted = first.isEncrypted
      let segments = try ObjectPrefetcher(
        chain,
        from: source.store,
        keys: source.keys,
        memory: source.memory,
        requiresEncryption: first.isEncrypted,
        threadsMax: source.parallelReadsMax
      )
      for segment in chain {
        let (description, _) = try segments.skip(segment) {
          try progress(phase, snapshot.storedBytes + segments.storedBytes, totalBytes)
        }
        if let start = description.comparableStart, let position, start.index == position.index {
          try ObjectFailure.attributing(to: segment) {
            try Checkpoint(position: start, object: segment).verify(position)
          }
        }
        position = description.end
      }
    } catch let error as ObjectFailure {
      failure = error
    }
  }
}

extension ObjectPrefetcher {
  /// Reads `object`, which must be `current`, to its end, and calls `report` for each piece and during waits.
  /// Throws `ObjectFailure`.
  func skip(
    _ object: BackupObject,
    report: () throws -> Void
  ) throws -> (description: ObjectDescription, isEncrypted: Bool) {
    try ObjectFailure.attributing(to: object) {
      guard case .description(let description, let isEncrypted) = try next(whileWaiting: report)
      else { throw BackupError.damaged(object: object.name, reason: "it has no description") }
      while true {
        try report()
        if case .end = try next(whileWaiting: report) { return (description, isEncrypted) }
      }
    }
  }
}
