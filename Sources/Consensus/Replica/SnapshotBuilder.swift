package import MartletBase
import MartletLease
import MartletMVCC
import MartletMembership
package import MartletRaft
package import MartletStorage

/// Builds a store from the records of a snapshot that a leader sends, together with what this member
/// keeps of them in memory. Both grow with each record, so little is left to do after the last one
/// before the store can be installed. To be used by one thread at a time.
package final class SnapshotBuilder {
  private let base: any RevisionStorage
  private let path: String
  private let announced: LogMark
  private let clusterID: ClusterID
  private let storage: TieredStorage
  private let leases = LeaseRegistry()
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
  private static let batchBytesMax = 4 << 20

  /// The records go into `base`, which is empty and open on the file at `path`. They must describe a
  /// store of the cluster `clusterID` as of the entry that `announced` names.
  package init(
    into base: any RevisionStorage,
    at path: String,
    announced: LogMark,
    clusterID: ClusterID
  ) {
    self.base = base
    self.path = path
    self.announced = announced
    self.clusterID = clusterID
    storage = TieredStorage(over: base)
  }

  /// Takes the next record: metadata comes before revisions, and keys ascend.
  package func take(_ record: StoreRecord) throws(ReceivedSnapshot.ValidationError) {
    switch record {
    case .metadata(let key, let value):
      guard head == nil else { throw .disordered }
      metadata.append((key, [UInt8](value)))
      metadataBytes += key.utf8.count + value.count
      if metadataBytes >= Self.batchBytesMax { try writeMetadata() }
    case .revision(let revision, let value):
      let head = try readHead()
      do throws(StorageError) {
        try head.content.add(revision, isTombstone: value.tombstone, value.bytes)
        storage.append(revision, tombstone: value.tombstone, bytes: value.bytes)
        if storage.activeBytes >= Self.batchBytesMax { try writeRevisions() }
      } catch {
        throw .storage(error)
      }
    }
  }

  /// To be called after the last record. Notes in the store that it is going to be installed. The
  /// caller syncs and closes `base`.
  package func finish() throws(ReceivedSnapshot.ValidationError) -> ReceivedSnapshot {
    let head = try readHead()
    do throws(StorageError) {
      try writeRevisions()
      try base.commit(
        RevisionBatch(metadata: [(StoredMetadata.installKey, head.mark.encoded())])
      )
    } catch {
      throw .storage(error)
    }
    return ReceivedSnapshot(
      at: path,
      mark: head.mark,
      content: head.content.finish(),
      tables: head.tables
    )
  }

  private func writeMetadata() throws(ReceivedSnapshot.ValidationError) {
    do throws(StorageError) {
      try base.commit(RevisionBatch(metadata: metadata))
    } catch {
      throw .storage(error)
    }
    metadata = []
    metadataBytes = 0
  }

  private func writeRevisions() throws(StorageError) {
    guard let job = storage.seal(metadata: []) else { return }
    try job.run()
    storage.finish(job)
  }

  /// Evaluates the metadata once all of it has arrived. A snapshot that is not the announced one is
  /// refused here, before most of its data arrives.
  private func readHead() throws(ReceivedSnapshot.ValidationError) -> Head {
    if let head { return head }
    try writeMetadata()
    guard let stored = try stored() else { throw .noMark }
    let mark = try checked(stored)
    let content: StoreContent.Builder
    do throws(StorageError) {
      try leases.restore(from: storage)
      content = try StoreContent.Builder(reading: base, leases: leases)
    } catch {
      throw .storage(error)
    }
    let tables: ReplicatedTables
    do {
      tables = try ReplicatedTables(reading: base, members: stored.members, leases: leases)
    } catch {
      throw .unreadable("\(error)")
    }
    let head = Head(mark: mark, tables: tables, content: content)
    self.head = head
    return head
  }

  private func checked(_ stored: StoredMetadata) throws(ReceivedSnapshot.ValidationError) -> LogMark
  {
    guard stored.members.clusterID == clusterID else {
      throw .otherCluster(stored.members.clusterID)
    }
    let mark = stored.applied
    guard mark.index == announced.index, mark.term == announced.term else {
      throw .otherMark(index: mark.index, term: mark.term)
    }
    guard mark.confState == announced.confState else { throw .otherMembership }
    return mark
  }

  private func stored() throws(ReceivedSnapshot.ValidationError) -> StoredMetadata? {
    do {
      return try StoredMetadata { try base.metadata($0) }
    } catch let error as StorageError {
      throw .storage(error)
    } catch {
      throw .unreadable("\(error)")
    }
  }
}

extension SnapshotBuilder {
  /// Takes all records of another store, and finishes.
  package func copy(
    of source: any RevisionStorage
  ) throws(ReceivedSnapshot.ValidationError) -> ReceivedSnapshot {
    var failure: ReceivedSnapshot.ValidationError?
    func take(_ record: StoreRecord) -> Bool {
      guard failure == nil else { return false }
      do throws(ReceivedSnapshot.ValidationError) {
        try self.take(record)
        return true
      } catch {
        failure = error
        return false
      }
    }
    do throws(StorageError) {
      try source.forEachMetadata(prefix: "") { key, value in
        _ = take(.metadata(key: key, value: value))
      }
      try source.scanAll { revision, isTombstone, bytes in
        take(.revision(revision, RevisionValue(bytes: bytes, tombstone: isTombstone)))
      }
    } catch {
      throw .storage(error)
    }
    if let failure { throw failure }
    return try finish()
  }
}
