package import MartletBase

/// A stored change without its value: everything that the key index needs of it.
@frozen
package struct IndexEntry {
  package let revision: ChangeRevision
  package let isTombstone: Bool
  /// The encoded pair, from which the field of the value may have been removed.
  package let fields: UnsafeRawBufferPointer
  /// The length of the value that was removed; 0 for none.
  package let omittedBytes: Int

  @inlinable
  package init(
    _ revision: ChangeRevision,
    isTombstone: Bool,
    fields: UnsafeRawBufferPointer,
    omittedBytes: Int = 0
  ) {
    self.revision = revision
    self.isTombstone = isTombstone
    self.fields = fields
    self.omittedBytes = omittedBytes
  }

  /// The length of the whole encoded pair.
  @inlinable
  package var pairBytes: Int { fields.count + Self.fieldBytes(ofValue: omittedBytes) }

  /// The length of the field that holds a value of `count` bytes. An empty value has none.
  @inlinable
  package static func fieldBytes(ofValue count: Int) -> Int {
    count == 0 ? 0 : 1 + ByteWriter.varintLength(UInt64(count)) + count
  }
}

/// Receives the entries of one block in ascending order; their bytes are valid during the call.
package typealias IndexVisitor = (_ entries: [IndexEntry]) throws(StorageError) -> Void
