import Glibc
import MartletBase

/// Makes the bytes of a bbolt database from sorted input, from the first to the last.
///
/// The first pages of a database say how many there are, and where its root is. So the same input is given to
/// two writers: one that only measures it, and one that makes the bytes for the layout that the first has found.
/// `take` them while they are made: memory holds only those that were not taken, one leaf, and at most two
/// branches for each level.
///
/// Add the buckets in ascending order of their names, and the pairs of each bucket in ascending order of their
/// keys; then call `finish`. The object must not be used after an error.
package final class BoltWriter {
  /// The size of the pages, in bytes. It does not depend on the machine, because etcd reads it from the file.
  package static let pageBytes = 4096
  /// The longest value, in bytes, so that the run of pages that contains it can be read again.
  package static let valueBytesMax = BoltFormat.runBytesMax - (1 << 20)

  /// Nil when the input is only measured.
  private let layout: BoltLayout?
  private var output: ByteWriter
  /// How many bytes of `output` have been taken.
  private var takenBytes = 0
  private var nextPage: UInt64 = 2
  private var tree = TreeBuilder()
  private var root = TreeBuilder()
  private var bucketName: [UInt8]?

  /// The output keeps room for this many bytes.
  private static let outputCapacity = 512 << 10

  /// A writer that measures.
  package init() {
    layout = nil
    output = ByteWriter()
  }

  /// A writer that makes the database whose input has been measured.
  package init(_ layout: BoltLayout) {
    self.layout = layout
    output = ByteWriter(capacity: Self.outputCapacity)
    for transaction in 0..<UInt64(2) {
      let meta = BoltMeta(
        pageBytes: Self.pageBytes,
        root: layout.root,
        freelist: layout.freelist,
        pageCount: layout.pageCount,
        transaction: transaction
      )
      meta.encoded().withUnsafeBytes { output.append($0) }
    }
  }

  /// Whether the bytes are wanted, and not only their number.
  package var makesBytes: Bool { layout != nil }

  // MARK: Input

  /// Begins a bucket. Its name must sort after those of the buckets before.
  package func beginBucket(_ name: String) {
    precondition(bucketName == nil, "a bucket in a bucket")
    bucketName = Array(name.utf8)
    tree = TreeBuilder()
  }

  /// Adds a pair to the current bucket. Its key must sort after those before.
  package func put(
    _ key: UnsafeRawBufferPointer,
    _ value: UnsafeRawBufferPointer
  ) throws(BoltError) {
    precondition(bucketName != nil, "a pair outside of a bucket")
    try tree.put(key, value, valueBytes: value.count, isBucket: false, self)
  }

  /// Adds a pair to the current bucket of a writer that only measures, and so needs only the length of the value.
  package func put(_ key: UnsafeRawBufferPointer, valueBytes: Int) throws(BoltError) {
    precondition(bucketName != nil && !makesBytes, "a length instead of a value")
    let value = UnsafeRawBufferPointer(start: nil, count: 0)
    try tree.put(key, value, valueBytes: valueBytes, isBucket: false, self)
  }

  package func put(_ key: [UInt8], _ value: [UInt8]) throws(BoltError) {
    let result = key.withUnsafeBytes { key in
      value.withUnsafeBytes { value in
        Result { () throws(BoltError) in try put(key, value) }
      }
    }
    try result.get()
  }

  package func endBucket() throws(BoltError) {
    guard let name = bucketName else { preconditionFailure("no bucket was begun") }
    bucketName = nil
    var header = ByteWriter(capacity: BoltFormat.bucketHeaderBytes)
    header.append(integer: tree.finish(self).littleEndian)
    header.append(integer: UInt64(0))
    let result = name.withUnsafeBytes { name in
      Result { () throws(BoltError) in
        try root.put(name, header.bytes, valueBytes: header.count, isBucket: true, self)
      }
    }
    try result.get()
  }

  /// Makes the remaining pages. Throws `unwritable` when the input was another than the one that was measured.
  package func finish() throws(BoltError) -> BoltLayout {
    precondition(bucketName == nil, "a bucket was not ended")
    let rootPage = root.finish(self)
    let freelist = write(flags: BoltFormat.freelistFlag, count: 0, contentBytes: 0) { _ in }
    let found = BoltLayout(root: rootPage, freelist: freelist, pageCount: nextPage)
    guard layout == nil || layout == found else {
      throw .unwritable(reason: "the content has changed since it was measured")
    }
    return found
  }

  // MARK: Output

  /// How many bytes have been made and not taken.
  package var readyBytes: Int { output.count - takenBytes }

  /// Calls `body` with the next bytes, at most `bytesMax`, and forgets them.
  package func take(_ bytesMax: Int, _ body: (UnsafeRawBufferPointer) -> Void) {
    let end = min(output.count, takenBytes + bytesMax)
    body(output.bytes.slice(takenBytes..<end))
    takenBytes = end
    guard takenBytes >= readyBytes else { return }
    // The remaining bytes are moved to the front, once they are the smaller part. A buffer that a
    // long value has made large is not kept.
    let remaining: UnsafeRawBufferPointer = output.bytes.slice(takenBytes..<output.count)
    if output.count <= 2 * Self.outputCapacity {
      output.removeAll()
      output.append(remaining)
    } else {
      var rest = ByteWriter(capacity: max(Self.outputCapacity, readyBytes))
      rest.append(remaining)
      output = rest
    }
    takenBytes = 0
  }

  /// The number of bytes from the end of `bytes` to the end of their last page.
  static func padding(after bytes: Int) -> Int { (pageBytes - bytes % pageBytes) % pageBytes }

  /// Adds a page, or a run of them. `body` writes its elements and data, which must have `contentBytes` bytes
  /// altogether. Returns the number of the first page.
  func write(
    flags: UInt16,
    count: Int,
    contentBytes: Int,
    _ body: (inout ByteWriter) -> Void
  ) -> UInt64 {
    let bytes = BoltFormat.pageHeaderBytes + contentBytes
    let padding: Int = Self.padding(after: bytes)
    let pages = (bytes + padding) / Self.pageBytes
    let id = nextPage
    nextPage += UInt64(pages)
    guard makesBytes else { return id }
    output.append(integer: id.littleEndian)
    output.append(integer: flags.littleEndian)
    output.append(integer: UInt16(count).littleEndian)
    output.append(integer: UInt32(pages - 1).littleEndian)
    let before = output.count
    body(&output)
    precondition(output.count - before == contentBytes, "a page of another length than announced")
    memset(output.reserve(padding), 0, padding)
    output.advance(by: padding)
    return id
  }
}
