package import MartletBase
import MartletCrypto

/// The stopped member whose whole log a snapshot contains. It is a record of the bucket `meta`, which etcd ignores: the
/// cluster ID, the member ID, the term and the index of the last entry, and `directory`, in 8 bytes each, big-endian.
package struct SnapshotOrigin: Hashable, Sendable {
  package let clusterID: ClusterID
  package let memberID: MemberID
  package let term: Term
  package let index: LogIndex
  /// Tells data directories apart, because a cluster that is restored or founded again may have the same IDs.
  package let directory: UInt64

  static let key: String = "martletOrigin"

  package init(
    clusterID: ClusterID,
    memberID: MemberID,
    term: Term,
    index: LogIndex,
    directory: UInt64 = 0
  ) {
    self.clusterID = clusterID
    self.memberID = memberID
    self.term = term
    self.index = index
    self.directory = directory
  }

  init?(decoding bytes: UnsafeRawBufferPointer) {
    guard bytes.count == 40 else { return nil }
    func number(_ place: Int) -> UInt64 {
      UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 8 * place, as: UInt64.self))
    }
    self.init(
      clusterID: ClusterID(number(0)),
      memberID: MemberID(number(1)),
      term: Term(number(2)),
      index: LogIndex(number(3)),
      directory: number(4)
    )
  }

  var encoded: [UInt8] {
    [clusterID.rawValue, memberID.rawValue, term.rawValue, index.rawValue, directory].flatMap(
      etcdBytes
    )
  }

  /// By Raft's rule for elections.
  package func isNewer(than other: SnapshotOrigin) -> Bool {
    (term, index) > (other.term, other.index)
  }

  /// Whether `saved` has this member's IDs, but cannot be an earlier state of its directory.
  package func contradicts(_ saved: SnapshotOrigin) -> Bool {
    (saved.clusterID, saved.memberID) == (clusterID, memberID)
      && (saved.directory != directory || saved.isNewer(than: self))
  }

  /// The ID of the etcd cluster that continues this log. Members that continue different logs therefore reject each other.
  package var nextClusterID: ClusterID {
    let seed: [UInt8] = [clusterID.rawValue, term.rawValue, index.rawValue].flatMap(etcdBytes)
    return ClusterID(Digest.of(seed, .sha256).prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
  }
}
