import MartletBase
import MartletMVCC
import MartletProto

/// Encodes the fields of a watch response that precede its events. Consecutive responses for one revision share the encoding of
/// their header.
struct ResponseHead: ~Copyable {
  private var writer = ByteWriter(capacity: 128)
  /// Invariant: unless this is 0, the first `headerLength` bytes of `writer` are the header for this revision.
  private var revision: Int64 = 0
  private var headerLength: Int = 0

  /// Valid until the next change.
  @inline(__always)
  var bytes: UnsafeRawBufferPointer { writer.bytes }

  /// Makes the next `begin` encode the header again, because its other fields may have changed.
  @inline(__always)
  mutating func forgetHeader() {
    revision = 0
  }

  /// Begins a response with events.
  @inline(__always)
  mutating func begin(_ header: @autoclosure () -> ResponseHeader, revision: Int64, id: Int64) {
    assert(revision > 0, "events have revision \(revision)")
    if revision == self.revision {
      writer.truncate(to: headerLength)
    } else {
      writer.removeAll()
      header().write(revision: Revision(revision), into: &writer)
      self.revision = revision
      headerLength = writer.count
    }
    writer.append(field: 2, varint: id)
  }

  /// Begins a fragment with a copy of the first fragment's `bytes`.
  mutating func begin(copying head: [UInt8]) {
    forgetHeader()
    writer.removeAll()
    head.withUnsafeBytes { writer.append($0) }
  }

  /// Marks the response as a fragment that another one follows.
  mutating func markAsFragment() {
    writer.append(field: 7, varint: UInt64(1))
  }

  /// Encodes a whole response without events. `fields` appends what follows the header.
  mutating func encode(
    _ header: ResponseHeader,
    revision: Int64,
    _ fields: (inout ByteWriter) -> Void
  ) {
    forgetHeader()
    writer.removeAll()
    header.write(revision: Revision(revision), into: &writer)
    fields(&writer)
  }
}
