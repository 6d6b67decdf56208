/// Estimates how much of the store's file a change takes: its record, and its share of what the page that holds
/// it cannot use.
package enum RecordSpace {
  // LMDB's layout of a page. Two records must fit into one; larger values get pages of their own.
  private static let pageBytes = 4096
  private static let pageHeaderBytes = 16
  private static let recordBytesMax = 2038
  /// What a record has beside its value: its header, the key and the flags.
  private static let recordOverheadBytes = 8 + RevisionKey.byteCount + 1
  /// The place of a record in its page's table.
  private static let slotBytes = 2
  /// What refers to a value with pages of its own.
  private static let referenceBytes = 36

  /// The bytes for an encoded pair of `count` bytes; 0 for none.
  @inline(__always)
  package static func bytes(ofPair count: Int) -> Int {
    guard count > 0 else { return 0 }
    let record = recordOverheadBytes + count
    guard record <= recordBytesMax else {
      return ((pageHeaderBytes + count) / pageBytes + 1) * pageBytes + referenceBytes
    }
    let withSlot = (record + 1) & ~1 + slotBytes
    return pageBytes / ((pageBytes - pageHeaderBytes) / withSlot)
  }
}
