package import MartletBase
import MartletCrypto

/// One member of a cluster, as the member list shows it.
package struct Member: Hashable, Sendable {
  package let id: MemberID
  /// Empty until the member has started and published itself.
  package var name: String
  /// The URLs at which other members reach it, sorted.
  package var peerURLs: [String]
  /// The URLs at which clients reach it, in the order that it gave; empty until it has published
  /// itself.
  package var clientURLs: [String]
  /// Receives the log and has no vote.
  package var isLearner: Bool
  /// A permanent learner that serves the whole API. Implies `isLearner`.
  package var isReadReplica: Bool
  /// The name under which the member was added; empty if it was added by its URLs alone.
  package var reservedName: String

  /// The longest name that can be reserved.
  package static let nameBytesMax = 255

  /// The published name, or the reserved one until the member has started.
  package var knownName: String { isStarted ? name : reservedName }

  /// Whether the member has started at least once since it was added.
  package var isStarted: Bool { !name.isEmpty }

  package init(
    id: MemberID,
    name: String = "",
    peerURLs: [String],
    clientURLs: [String] = [],
    isLearner: Bool = false,
    isReadReplica: Bool = false,
    reservedName: String = ""
  ) {
    self.id = id
    self.name = name
    self.peerURLs = peerURLs.sorted(by: lexicallyByBytes)
    self.clientURLs = clientURLs
    self.isLearner = isLearner || isReadReplica
    self.isReadReplica = isReadReplica
    self.reservedName = reservedName
  }

  /// Whether a name can be reserved. It must be usable in `--initial-cluster`, and safe to print.
  package static func isValidName(_ name: String) -> Bool {
    (1...nameBytesMax).contains(name.utf8.count)
      && name.unicodeScalars.allSatisfy {
        $0 != "," && $0 != "=" && $0.properties.generalCategory != .control
      }
  }

  /// A member named by `--initial-cluster`: its ID follows from its URLs and the cluster's token.
  package init(founding entry: InitialCluster.Entry, token: String) {
    let urls = entry.peerURLs.map(\.description)
    self.init(id: .founding(peerURLs: urls, token: token), name: entry.name, peerURLs: urls)
  }
}

/// Compares strings by their bytes, as Go does: member IDs depend on this order.
func lexicallyByBytes(_ left: String, _ right: String) -> Bool {
  left.utf8.lexicographicallyPrecedes(right.utf8)
}

extension MemberID {
  /// The ID of a member that founds a cluster: the first 8 bytes, big endian, of SHA-1 over its
  /// sorted peer URLs, joined without a separator, followed by the cluster's token.
  package static func founding(peerURLs: [String], token: String) -> MemberID {
    MemberID(firstEightBytes(peerURLs.sorted(by: lexicallyByBytes).joined() + token))
  }

  /// The ID of a member added to a running cluster: as for a founding one, with the time of the
  /// addition as decimal text in place of the token, so that the same URLs get a new ID each time.
  ///
  /// The time is the proposer's; it must be taken once, before the change goes to the log.
  package static func added(peerURLs: [String], unixTimeSeconds: Int64) -> MemberID {
    founding(peerURLs: peerURLs, token: String(unixTimeSeconds))
  }
}

extension ClusterID {
  /// The ID of the cluster that `members` found: the first 8 bytes of SHA-1 over their IDs, big endian,
  /// in ascending order. It does not change when members are added or removed later.
  package static func founded(by members: [MemberID]) -> ClusterID {
    var digest = Digest(.sha1)
    for id in members.sorted() {
      withUnsafeBytes(of: id.rawValue.bigEndian) { digest.add($0) }
    }
    return ClusterID(firstEightBytes(of: digest))
  }
}

private func firstEightBytes(_ text: String) -> UInt64 {
  var digest = Digest(.sha1)
  var text = text
  text.withUTF8 { digest.add(UnsafeRawBufferPointer($0)) }
  return firstEightBytes(of: digest)
}

private func firstEightBytes(of digest: Digest) -> UInt64 {
  digest.value.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
}
