package import MartletBase

/// Tombstones with consecutive sub-revisions, whose keys stay in the memory of their owner, the key index.
///
/// A deletion of many keys thus takes 12 bytes for each until it is flushed, however long the keys are. One thread fills the run.
/// Once it is in a memtable, it does not change, and any thread may read it.
package final class TombstoneRun {
  package enum VisitEnd {
    case complete, stopped
    /// An install has freed the keys.
    case loanEnded
  }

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
  /// All readers and the flush share the loan's lock, so they copy this much at a time. A visitor may block, and runs without it.
  private static let batchBytes: Int = 16 << 10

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

  /// Visits the tombstones at `offsets` until `visit` returns false. A value is valid during the call.
  @inline(__always)
  package func forEach<Failure: Error>(
    at offsets: Range<Int>,
    _ visit: (ChangeRevision, RevisionValue) throws(Failure) -> Bool
  ) throws(Failure) -> VisitEnd {
    var scratch = ByteWriter()
    var offset: Int = offsets.lowerBound
    while offset < offsets.upperBound {
      guard encodeBatch(of: offset..<offsets.upperBound, into: &scratch) else { return .loanEnded }
      var rest: Slice<UnsafeRawBufferPointer> = scratch.bytes[...]
      while !rest.isEmpty {
        let bytes = UnsafeRawBufferPointer(rebasing: rest.prefix(encodedBytes(at: offset)))
        let value = RevisionValue(bytes: bytes, tombstone: true)
        guard try visit(revision(at: offset), value) else { return .stopped }
        rest = rest.dropFirst(bytes.count)
        offset += 1
      }
    }
    return .complete
  }

  /// Replaces the content of `scratch` with the first tombstones at `offsets`. Returns false once the loan has ended.
  private func encodeBatch(of offsets: Range<Int>, into scratch: inout ByteWriter) -> Bool {
    scratch.removeAll()
    return loan.withKeys {
      for offset in offsets {
        let key = UnsafeRawBufferPointer(start: starts[offset], count: Int(lengths[offset]))
        scratch.append(field: Self.keyField, content: key)
        if scratch.count >= Self.batchBytes { break }
      }
    }
  }

  private static func encodedBytes(ofKey count: Int) -> Int {
    1 + ByteWriter.varintLength(UInt64(count)) + count
  }
}
