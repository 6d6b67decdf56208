import MartletBase
import MartletCrypto
import MartletStorage

/// A hash of a store's content that does not depend on its format.
struct ContentHash {
  private var digest = Digest(.sha256)
  /// About the space that the records so far would take without compression.
  private(set) var plainBytes: Int = 0

  var value: [UInt8] { digest.value }

  mutating func add(_ name: String, _ value: UnsafeRawBufferPointer) {
    withUnsafeBytes(of: (name.utf8.count, value.count)) { digest.add($0) }
    Array(name.utf8).withUnsafeBytes { digest.add($0) }
    digest.add(value)
    plainBytes += name.utf8.count + value.count
  }

  mutating func add(_ revision: ChangeRevision, _ value: RevisionValue) {
    let length = Int64(2 * value.bytes.count + (value.tombstone ? 1 : 0))
    withUnsafeBytes(of: (revision.main, revision.sub, length)) { digest.add($0) }
    digest.add(value.bytes)
    plainBytes += RecordSpace.bytes(ofPair: value.bytes.count)
  }
}
