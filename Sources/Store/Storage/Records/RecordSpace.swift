/// How much of the store's file a change takes: its record, and its share of what the page that holds it cannot use.
package enum RecordSpace {
  /// The page size of every new file, whatever the system's is.
  static let pageBytes = 4096
  // LMDB's layout of a page. Two nodes must fit into one; larger values get pages of their own.
  private static let pageHeaderBytes = 16
  private static let nodeBytesMax = 2038
  /// The size of a node without its value: its header and the key.
  static let nodeOverheadBytes = 8 + RevisionKey.byteCount
  /// The place of a node in its page's table.
  private static let slotBytes = 2
  /// The size of the reference to a value that has pages of its own.
  static let referenceBytes = 36
  /// The room for nodes in a leaf, and the longest value that lies there.
  static let leafBytesMax = pageBytes - pageHeaderBytes
  static let sharedValueBytesMax = nodeBytesMax - nodeOverheadBytes

  /// The length of a further piece of a record. Six of them fill a page.
  static let pieceBytes = 652
  /// A record is split if that saves more than this, and if it is short enough for that to matter.
  private static let wasteBytesMax = 384
  private static let splitBytesMax = 64 << 10

  /// The bytes for an encoded pair of `count` bytes and one byte of flags, uncompressed; 0 for none.
  @inline(__always)
  package static func bytes(ofPair count: Int) -> Int {
    count > 0 ? bytes(ofValue: count + 1) : 0
  }

  /// The bytes for a value of `count` bytes under a revision's key.
  @inline(__always)
  static func bytes(ofValue count: Int) -> Int {
    let node = nodeOverheadBytes + count
    guard node <= nodeBytesMax else {
      return ((pageHeaderBytes + count - 1) / pageBytes + 1) * pageBytes + referenceBytes
    }
    let withSlot = (node + 1) & ~1 + slotBytes
    // Many processors divide 32 bits several times as fast as 64.
    return Int(UInt32(pageBytes) / (UInt32(pageBytes - pageHeaderBytes) / UInt32(withSlot)))
  }

  /// How much of a record is stored under the revision's own key.
  @inline(__always)
  static func firstPieceBytes(ofRecord count: Int) -> Int {
    guard nodeOverheadBytes + count > nodeBytesMax, count <= splitBytesMax else { return count }
    let (pages, rest) = (pageHeaderBytes + count).quotientAndRemainder(dividingBy: pageBytes)
    guard rest > 0, pageBytes - rest > wasteBytesMax else { return count }
    return pages > 0 ? pages * pageBytes - pageHeaderBytes : pieceBytes
  }

  /// The room that a node takes in its leaf.
  static func leafBytes(keyBytes: Int, valueBytes: Int) -> Int {
    (nodeOverheadBytes - RevisionKey.byteCount + keyBytes + valueBytes + 1) & ~1 + slotBytes
  }

  /// The bytes for a value under a key of any length.
  static func bytes(ofValue count: Int, under key: UnsafeRawBufferPointer) -> Int {
    bytes(ofValue: count + key.count - RevisionKey.byteCount)
  }
}
