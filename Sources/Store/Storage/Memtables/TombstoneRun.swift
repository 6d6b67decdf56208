package import MartletBase

/// Tombstones with consecutive sub-revisions, whose keys stay in the memory of their owner, the key index.
///
/// A deletion of many keys thus takes 12 bytes for each until it is flushed, however long the keys are. One thread fills the run.
/// Once it is in a memtable, it does not change, and any thread may read it.
package final class TombstoneRun {
  package let first: ChangeRevision
  private let loan: KeyLoan
  /// Keeps the owner from freeing single keys for as long as the run exists.
  private let pin: AnyObject
  // Two arrays, because a pair of these would be padded to 16 bytes.
  private var starts: [UnsafeRawPointer?] = []
  private var lengths: [UInt32] = []
  /// The total length of the encoded tombstones.
  private(set) var encodedBytes: Int = 0

  /// The field of `mvccpb.KeyValue` that is the only one of a tombstone.
  private static let keyField: Int = 1

  package init(from first: ChangeRevision, capacity: Int, loan: KeyLoan, pin: AnyObject) {
    self.first = first
    self.loan = loan
    self.pin = pin
    starts.reserveCapacity(capacity)
    lengths.reserveCapacity(capacity)
  }

  var count: Int { starts.count }

  /// Adds the tombstone of the next sub-revision.
  package func append(key: UnsafeRawBufferPointer) {
    starts.append(key.baseAddress)
    lengths.append(UInt32(key.count))
    encodedBytes += Self.encodedBytes(ofKey: key.count)
  }

  func revision(at offset: Int) -> ChangeRevision {
    ChangeRevision(main: first.main, sub: first.sub + Int64(offset))
  }

  /// The offset of the first tombstone that is not below `revision`; `count` if there is none.
  func offset(from revision: ChangeRevision) -> Int {
    guard revision > first else { return 0 }
    guard revision.main == first.main else { return count }
    return Int(min(revision.sub - first.sub, Int64(count)))
  }

  func encodedBytes(at offset: Int) -> Int {
    Self.encodedBytes(ofKey: Int(lengths[offset]))
  }

  /// The tombstone at `offset`, which is valid until `scratch` changes. Nil once the loan of the keys has ended.
  func value(at offset: Int, in scratch: inout ByteWriter) -> RevisionValue? {
    let key = UnsafeRawBufferPointer(start: starts[offset], count: Int(lengths[offset]))
    scratch.removeAll()
    guard loan.withKeys({ scratch.append(field: Self.keyField, content: key) }) else { return nil }
    return RevisionValue(bytes: scratch.bytes, tombstone: true)
  }

  private static func encodedBytes(ofKey count: Int) -> Int {
    1 + ByteWriter.varintLength(UInt64(count)) + count
  }
}
