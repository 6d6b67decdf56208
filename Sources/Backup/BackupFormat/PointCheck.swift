package import MartletBase
package import MartletMVCC
package import MartletObjectStore
package import MartletReplica

/// Checks that one base snapshot and the segments after it lead to a state that the cluster has had. Unlike a restore,
/// it does not work around unusable objects.
///
/// Its methods throw `Defect`, `ReadFailure`, the `ObjectStoreError` of a target that cannot be accessed, or a local error.
package struct PointCheck {
  /// The backup does not lead to the state.
  package struct Defect: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
  }

  /// The target has failed to return an object. The cause may be an outage, or damage to its own disks.
  package struct ReadFailure: Error, CustomStringConvertible {
    package let object: BackupObject
    package let description: String
  }

  /// The result of `HashKV` in the cluster's store, and its argument.
  package struct Content: Sendable {
    let revision: Revision
    let hash: RevisionHash

    package init(_ hash: RevisionHash, requestedAt revision: Revision) {
      self.revision = revision
      self.hash = hash
    }
  }

  package let base: BackupObject
  private let segments: [BackupObject]
  private let expected: StreamPosition
  private let source: BackupSource

  /// `listed` are the segments after `base`. One of the objects must end at `expected`.
  package init(
    _ base: BackupObject,
    segments listed: [BackupObject],
    leadingTo expected: StreamPosition,
    in source: BackupSource
  ) throws(Defect) {
    // Later segments are left out, because a replay compares the state only at the ends of segments.
    let catalog = BackupCatalog(
      base.history,
      objects: listed.filter { $0.end.index <= expected.index }
    )
    segments = catalog.chain(after: base.end.index)
    let end = (segments.last ?? base).end
    guard end.index == expected.index else {
      throw Defect("objects are missing after \(end)")
    }
    self.base = base
    self.expected = expected
    self.source = source
  }

  /// Rebuilds the store in `file`, which must be empty, and removes it again.
  package func rebuild(
    in file: some ReplayStorage,
    content: Content?,
    progress: BackupProgress
  ) throws {
    try Self.classifying {
      let replay = try BackupReplay(base, from: source, into: file, progress: progress)
      try checkEncryption(replay.isEncrypted)
      try replay.apply(segments, until: .index(expected.index), progress: progress)
      try compare(replay.position)
      try replay.waitForFlush()
      guard let content,
        try Self.hash(of: replay.store, matching: content, progress: progress) != content.hash.hash
      else { return }
      throw Defect("its keys or values at revision \(expected.revision) differ from the cluster's")
    }
  }

  /// Reads every object with constant memory and no disk space, and compares the states that they describe.
  package func read(progress: BackupProgress) throws {
    try Self.classifying {
      let check = try ChainCheck(base, segments, in: source, progress: progress)
      if let failure = check.failure { throw failure }
      try checkEncryption(check.isEncrypted)
      if let position = check.position { try compare(position) }
    }
  }

  /// Hashes the rebuilt store as the cluster's was hashed, which may have been after a later compaction.
  private static func hash(
    of store: Store,
    matching content: Content,
    progress: BackupProgress
  ) throws -> UInt32 {
    if content.hash.compactRevision > store.compactedRevision {
      store.beginBatch()
      defer { store.endBatch() }
      try store.compact(content.hash.compactRevision)
    }
    var interruption: (any Error)?
    do {
      return try store.hashKV(revision: content.revision, reader: store.makeReader()) {
        do {
          if interruption == nil { try progress("comparing the keys and values", 0, 0) }
        } catch {
          interruption = error
        }
        return interruption != nil
      }.hash
    } catch {
      throw interruption ?? error
    }
  }

  private func checkEncryption(_ isEncrypted: Bool) throws(Defect) {
    guard isEncrypted || source.keys.isEmpty else {
      throw Defect("the object \(base.name) is not encrypted")
    }
  }

  private func compare(_ found: StreamPosition) throws(Defect) {
    guard found != expected else { return }
    throw Defect(
      "it leads to another state than the cluster's (\(found.difference(from: expected)))"
    )
  }

  private static func classifying(_ body: () throws -> Void) throws {
    do {
      try body()
    } catch let failure as ObjectFailure {
      if failure.isOutage {
        throw ReadFailure(object: failure.object, description: "\(failure.cause)")
      }
      if let error = failure.cause as? ObjectStoreError, error.concernsAccess { throw error }
      throw Defect("\(failure.cause)")
    }
  }
}

extension ObjectStoreError {
  /// Whether the error says nothing about the object itself.
  package var concernsAccess: Bool {
    [.unavailable, .denied, .configuration, .cancelled].contains(kind)
  }
}
