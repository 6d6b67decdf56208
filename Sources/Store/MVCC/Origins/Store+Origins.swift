package import MartletBase
import MartletStorage
import Synchronization

// The times and authors of revisions.
extension Store {
  /// The result of a search by time.
  package struct RevisionAtTime: Equatable, Sendable {
    /// Nil when the revision is compacted, or its time is not known.
    package var revision: Revision?
    /// The earliest time for which there is a revision; `.unknown` when no revision has a time.
    package var earliest: Timestamp
  }

  /// Records the origin of the revisions after `previous`, if there are any. Apply thread, inside a batch.
  package func noteOrigin(
    after previous: Revision,
    time: Timestamp,
    author: UnsafeRawBufferPointer,
    isExpiry: Bool = false
  ) {
    guard current > previous.rawValue else { return }
    let finished = origins.open.append(
      previous.rawValue + 1...current,
      time: time,
      name: author,
      isExpiry: isExpiry,
      fullBytes: originRecordBytes
    )
    if let finished { origins.append(finished) }
  }

  /// Finds the revision that was the newest at `time`. May read the disk. Any thread that does not hold the lock.
  ///
  /// That is the one before the first later revision. Revisions without a run between these two have no change that can
  /// still be read: they were skipped by a restore, or removed by a range compaction.
  package func revision(at time: Timestamp) throws(StoreError) -> RevisionAtTime {
    try readingOrigins { table in
      (
        found: table.record(notAfter: time), oldest: table.record(notAfter: compacted),
        firstTime: table.firstTime, current: current, compacted: compacted
      )
    } _: { (state) throws(StoreError) in
      var result = RevisionAtTime(revision: nil, earliest: state.firstTime)
      if let oldest = state.oldest, let run = try chunk(of: oldest).run(notAfter: state.compacted) {
        result.earliest = Timestamp(milliseconds: run.milliseconds)
      }
      guard let found = state.found, time >= result.earliest else { return result }
      let later = try chunk(of: found.record).runs.first { $0.milliseconds > time.milliseconds }
      result.revision = Revision((later?.first ?? found.next).map { $0 - 1 } ?? state.current)
      return result
    }
  }

  /// Whether the store has a put or a deletion of `key` at `revision`. Any thread that does not hold the lock.
  package func hasChange(of key: UnsafeRawBufferPointer, at revision: Revision) -> Bool {
    lock.lockForReading()
    defer { lock.unlock() }
    return revision.rawValue <= current
      && index.find(key)?.change(at: revision.rawValue)?.main == revision.rawValue
  }

  /// The origins of those revisions that have one. May read the disk. Any thread that does not hold the lock.
  package func origins(of revisions: [Revision]) throws(StoreError) -> [Revision: RevisionOrigin] {
    var result: [Revision: RevisionOrigin] = [:]
    var loaded: OriginChunk?
    for revision in revisions.sorted() {
      let main = revision.rawValue
      if loaded?.runs.last?.last ?? .min < main {
        loaded = try readingOrigins { table in
          table.record(notAfter: main).flatMap { $0.last >= main ? $0 : nil }
        } _: { (record) throws(StoreError) -> OriginChunk? in
          guard let record else { return nil }
          return try chunk(of: record)
        }
      }
      if let loaded, let run = loaded.run(notAfter: main), run.last >= main {
        result[revision] = loaded.origin(of: run)
      }
    }
    return result
  }

  /// Runs `find` under the lock and `read` without it, and both again if records were replaced meanwhile.
  private func readingOrigins<Found, Value>(
    _ find: (OriginTable) -> Found,
    _ read: (Found) throws(StoreError) -> Value
  ) throws(StoreError) -> Value {
    while true {
      // During a pause, the entry at hand may have made revisions whose origin is not noted yet.
      let (table, version, found) = lock.readingBetweenWriters {
        (origins, origins.version, find(origins))
      }
      let result = Result { () throws(StoreError) in try read(found) }
      lock.lockForReading()
      let isCurrent = table === origins && version == table.version
      lock.unlock()
      guard isCurrent else { continue }
      if case .failure(.corrupt) = result { damage.note(Self.missingOrigins) }
      guard damage.error == nil else { throw .corrupt }
      return try result.get()
    }
  }

  private static let missingOrigins = StorageError.corrupt(
    path: "the store",
    reason: "a record of revision times is missing, malformed or outdated"
  )

  private func chunk(of record: OriginRecord) throws(StoreError) -> OriginChunk {
    do throws(StorageError) {
      return try load(record)
    } catch {
      throw error.isDamage ? .corrupt : .unreadable
    }
  }

  func load(_ record: OriginRecord) throws(StorageError) -> OriginChunk {
    var bytes = record.bytes
    if bytes == nil { bytes = try storage.metadata(record.key) }
    // A lost write can bring back an intact version of the record that lacks its last runs.
    guard let chunk = bytes?.withUnsafeBytes({ OriginChunk($0) }),
      chunk.runs.last?.last ?? 0 >= record.last
    else { throw Self.missingOrigins }
    return chunk
  }
}
