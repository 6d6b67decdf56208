import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC

// Members whose data comes from an etcd. Each has taken over its own files, which reach up to different entries. So
// the hashes with which members compare their states begin at different places, and so do the revisions at which
// users got their passwords, which etcd does not store. The first leader therefore proposes the entry `baseline`, at
// which all members give these the same values. They compare their states from there on.
extension ReplicaMachine {
  func applyBaseline() {
    tables.hash = 0
    store.restartStateHash()
    hashes.removeAll()
    tables.isComparable = true
    tables.auth.levelRevisions()
  }

  /// What the members must have in common at the entry.
  var baselineDetail: [UInt8] {
    let numbers = (
      store.appliedRevision.rawValue.littleEndian, UInt64(leases.count).littleEndian,
      auth.revision.littleEndian, auth.isEnabled
    )
    return withUnsafeBytes(of: numbers) { [UInt8]($0) }
  }
}
