package import MartletBase
import MartletInjection
import MartletLease
import MartletMVCC
import MartletMembership
package import MartletRaft
package import MartletStorage

/// Builds a store from the records of a snapshot that a leader sends, together with what this member
/// keeps of them in memory. Both grow with each record, so little is left to do after the last one
/// before the store can be installed. If the memory runs short, it only writes the store, and leaves the key index to the
/// installation, which frees the old one first. To be used by one thread at a time.
package final class SnapshotBuilder {
  package typealias Failure = ReceivedSnapshot.ValidationError

  private let base: any RevisionStorage
  private let path: String
  private let announced: LogMark
  private let isMembershipAnnounced: Bool
  private let clusterID: ClusterID
  private let hasMemory: () -> Bool
  /// By how much the index may have grown since the last call of `hasMemory`.
  private var uncheckedBytes: Int = 0
  /// `hasMemory` is asked whenever that reaches this size. The simulator lowers it.
  package var uncheckedBytesMax: Int = 1 << 20
  private let storage: TieredStorage
  private let leases = LeaseRegistry()
  private let compressed = CompressedValues()
  private var metadata: MetadataChanges = []
  private var metadataBytes = 0
  /// Set once all metadata has arrived.
  private var head: Head?

  private struct Head {
    let mark: LogMark
    let tables: ReplicatedTables
    let content: StoreContent.Builder
  }

  /// Records are written once so many bytes have been gathered.
  private var batchBytesMax: Int { storage.memory.flushPieceBytesMax }
  /// Less than at a start, where larger batches save time: here the member's own key index is in memory too.
  private static let indexBatchBytesMax: Int = 16 << 20

  /// The records go into `base`, which is empty and open on the file at `path`. They must describe a
  /// store of the cluster `clusterID` as of the entry that `announced` names. A backup announces no membership.
  /// `hasMemory` tells whether the key index may grow further.
  package init(
    into base: any RevisionStorage,
    at path: String,
    announced: LogMark,
    isMembershipAnnounced: Bool = true,
    clusterID: ClusterID,
    hasMemory: @escaping () -> Bool = { true }
  ) {
    self.hasMemory = hasMemory
    self.base = base
    self.path = path
    self.announced = announced
    self.isMembershipAnnounced = isMembershipAnnounced
    self.clusterID = clusterID
    storage = TieredStorage(over: base)
  }

  /// Takes the next record: metadata comes before revisions, and keys ascend.
  package func take(_ record: StoreRecord) throws(Failure) {
    try converting {
      switch record {
      case .metadata(let key, let value):
        guard head == nil else { throw Failure.disordered }
        metadata.append((key, [UInt8](value)))
        metadataBytes += key.utf8.count + value.count
        if metadataBytes >= batchBytesMax { try writeMetadata() }
      case .revision(let revision, let value, let frame):
        let content: StoreContent.Builder = try readHead().content
        try content.add(revision, isTombstone: value.tombstone, value.bytes)
        if content.hasIndex { checkMemory(for: content, after: value) }
        storage.append(revision, tombstone: value.tombstone, bytes: value.bytes)
        if let frame { compressed.append(frame, of: revision) }
        if storage.activeBytes >= batchBytesMax { try writeRevisions() }
      }
    }
  }

  private func checkMemory(for content: StoreContent.Builder, after value: RevisionValue) {
    uncheckedBytes += Store.indexBytesPerKey + (StoredPair.key(of: value.bytes)?.count ?? 0)
    guard uncheckedBytes >= uncheckedBytesMax else { return }
    uncheckedBytes = 0
    if !hasMemory() { content.discard() }
  }

  /// To be called after the last record. Notes in the store that it is going to be installed. The
  /// caller syncs and closes `base`.
  package func finish() throws(Failure) -> ReceivedSnapshot {
    try converting {
      let head = try readHead()
      try writeRevisions()
      if !InjectedBug.installWithoutNote.isOn {
        let record: [UInt8] = head.mark.installRecord.encoded()
        try base.commit(RevisionBatch(metadata: [(StoredMetadata.installKey, record)]))
      }
      let content: StoreContent? = head.content.hasIndex ? head.content.finish() : nil
      return ReceivedSnapshot(at: path, mark: head.mark, content: content, tables: head.tables)
    }
  }

  /// Takes all records of another store, and finishes.
  package func copy(of source: any RevisionStorage) throws(Failure) -> ReceivedSnapshot {
    var failure: Failure?
    func take(_ record: StoreRecord) -> Bool {
      guard failure == nil else { return false }
      do throws(Failure) { try self.take(record) } catch { failure = error }
      return failure == nil
    }
    try converting {
      try source.forEachMetadata(prefix: "") { _ = take(.metadata(key: $0, value: $1)) }
      try source.scanAll { revision, isTombstone, bytes in
        take(.revision(revision, RevisionValue(bytes: bytes, tombstone: isTombstone)))
      }
    }
    if let failure { throw failure }
    return try finish()
  }

  /// Runs `body`, and converts the errors of the storage and of decoders.
  private func converting<Value>(_ body: () throws -> Value) throws(Failure) -> Value {
    do {
      return try body()
    } catch let error as Failure {
      throw error
    } catch let error as StorageError {
      throw .storage(error)
    } catch {
      throw .unreadable("\(error)")
    }
  }

  private func writeMetadata() throws(StorageError) {
    try base.commit(RevisionBatch(metadata: metadata))
    metadata = []
    metadataBytes = 0
  }

  private func writeRevisions() throws(StorageError) {
    guard let job = storage.seal(metadata: []) else { return }
    try job.run(compressed: compressed)
    compressed.removeAll()
    storage.finish(job)
  }

  /// Evaluates the metadata once all of it has arrived. A snapshot that is not the announced one is
  /// rejected here, before most of its data arrives.
  private func readHead() throws -> Head {
    if let head { return head }
    try writeMetadata()
    guard let stored = try StoredMetadata({ try base.metadata($0) }) else { throw Failure.noMark }
    let mark = try checked(stored)
    try leases.restore(from: storage)
    let content = try StoreContent.Builder(reading: base, leases: leases)
    content.batchBytesMax = min(content.batchBytesMax, Self.indexBatchBytesMax)
    let tables = try ReplicatedTables(reading: base, members: stored.members, leases: leases)
    let head = Head(mark: mark, tables: tables, content: content)
    self.head = head
    return head
  }

  private func checked(_ stored: StoredMetadata) throws(Failure) -> LogMark {
    guard stored.members.clusterID == clusterID else {
      throw .otherCluster(stored.members.clusterID)
    }
    let mark: LogMark = InjectedBug.snapshotStale.isOn ? announced : stored.applied
    guard mark.index == announced.index, mark.term == announced.term else {
      throw .otherMark(index: mark.index, term: mark.term)
    }
    guard mark.confState == announced.confState || !isMembershipAnnounced else {
      throw .otherMembership
    }
    return mark
  }
}
