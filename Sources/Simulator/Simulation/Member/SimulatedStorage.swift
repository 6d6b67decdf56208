import MartletMVCC
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

extension MemoryDisk {
  /// Opens the store's file, which loses data as `broken` demands.
  func openStore(
    at path: String,
    _ broken: InjectedBug?,
    _ thresholds: Thresholds.Member
  ) -> MemoryStorage {
    MemoryStorage(
      disk: self,
      path: path,
      coldOneIn: thresholds.coldOneIn,
      intactIndexEntries: thresholds.intactIndexEntries
    ) { batch in
      let key = StoredMetadata.appliedKey
      // The initial metadata of a machine without data is always written.
      guard let applied = self.content(at: path)?.metadata(key) else { return nil }
      if broken == .applyTwice { batch.metadata.removeAll { $0.key == key } }
      if broken == .originsNotStored {
        batch.metadata.removeAll { $0.key.hasPrefix(RevisionOrigin.keyPrefix) }
      }
      guard broken == .flushInTwoHalves,
        batch.metadata.contains(where: { $0.key == key && $0.value != applied })
      else { return nil }
      // The second half is written at the next attempt, unless the machine loses power before that.
      batch = RevisionBatch(metadata: batch.metadata)
      return .io(during: "commit", code: 5, reason: "half is written")
    }
  }
}
