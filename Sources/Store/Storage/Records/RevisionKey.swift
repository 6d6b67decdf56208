import CMartletGuardedLMDB
import MartletBase

/// The key under which a revision is stored. `FORMAT.md` lists all keys.
struct RevisionKey {
  static let byteCount = 16

  private let words: (UInt64, UInt64)

  @inline(__always)
  init(_ revision: ChangeRevision) {
    words = (
      (UInt64(bitPattern: revision.main) ^ 1 << 63).bigEndian,
      UInt64(bitPattern: revision.sub).bigEndian
    )
  }

  /// Calls `body` with the key of the revision's record, or of a further piece of it.
  @inline(__always)
  func withBytes<Result>(
    piece: UInt8 = 0,
    _ body: (UnsafeRawBufferPointer) throws(StorageError) -> Result
  ) throws(StorageError) -> Result {
    try withUnsafePointer(to: (words.0, words.1, piece)) { start throws(StorageError) in
      try body(UnsafeRawBufferPointer(start: start, count: Self.byteCount + (piece == 0 ? 0 : 1)))
    }
  }

  /// The key of the revision's record, or of a further piece of it, as an array.
  func bytes(piece: UInt8 = 0) -> [UInt8] {
    withUnsafeBytes(of: (words.0, words.1, piece)) {
      [UInt8](UnsafeRawBufferPointer(rebasing: $0.prefix(Self.byteCount + (piece == 0 ? 0 : 1))))
    }
  }

  /// Splits the revision's record, and calls `body` with the key and the bytes of each piece.
  @inline(__always)
  func forEachPiece(
    of record: UnsafeRawBufferPointer,
    _ body: (_ key: UnsafeRawBufferPointer, _ piece: UnsafeRawBufferPointer) throws(StorageError) ->
      Void
  ) throws(StorageError) {
    var start = 0
    var end = RecordSpace.firstPieceBytes(ofRecord: record.count)
    var number: UInt8 = 0
    while start < record.count {
      let piece = UnsafeRawBufferPointer(rebasing: record[start..<end])
      try withBytes(piece: number) { key throws(StorageError) in try body(key, piece) }
      start = end
      end = min(end + RecordSpace.pieceBytes, record.count)
      number += 1
    }
  }

  /// The revision to whose record a key belongs, or nil for another key.
  @inline(__always)
  static func revision(ofPiece key: UnsafeRawBufferPointer) -> ChangeRevision? {
    revision(of: UnsafeRawBufferPointer(start: key.baseAddress, count: min(key.count, byteCount)))
  }

  /// Whether a key belongs to a revision or to one of its pieces. These sort after all others.
  @inline(__always)
  static func isInRange(_ key: UnsafeRawBufferPointer) -> Bool { (key.first ?? 0) >= 0x80 }

  /// The revision that a key of the database stands for, or nil for another key.
  @inline(__always)
  static func revision(of key: UnsafeRawBufferPointer) -> ChangeRevision? {
    guard key.count == byteCount, isInRange(key) else { return nil }
    let main = UInt64(bigEndian: key.loadUnaligned(as: UInt64.self)) ^ 1 << 63
    let sub = UInt64(bigEndian: key.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
    return Int64(exactly: sub).map { ChangeRevision(main: Int64(bitPattern: main), sub: $0) }
  }
}

/// The keys that sort before the revisions.
enum NamedKey {
  static let format: [UInt8] = Array("f".utf8)
  static let summary: [UInt8] = Array("s".utf8)
  static let unfinishedFlush: [UInt8] = Array("u".utf8)
  /// The longest key of the database, in bytes.
  static let bytesMax = RevisionBatch.metadataKeyBytesMax + 1

  static func dictionary(_ number: Int) -> [UInt8] {
    [UInt8(ascii: "d"), UInt8(number >> 8), UInt8(number & 0xff)]
  }

  static func metadata(_ name: String) -> [UInt8] {
    Array("m".utf8) + Array(name.utf8)
  }

  /// The key of the deletion list of the block that ends at `bound`.
  static func deletionList(_ bound: ChangeRevision) -> [UInt8] {
    [UInt8(ascii: "r")] + RevisionKey(bound).bytes()
  }

  static func isDeletionList(_ key: UnsafeRawBufferPointer) -> Bool {
    key.first == UInt8(ascii: "r")
  }

  /// The key of the block of the stored index that ends at `bound`. These keys sort after all other named ones. Without
  /// the count, it is the lowest key that such a block can have.
  static func indexBlock(_ bound: ChangeRevision, entryCount: Int? = nil) -> [UInt8] {
    var key = [UInt8(ascii: "x")] + RevisionKey(bound).bytes()
    if let count = entryCount.map(UInt16.init(clamping:)) {
      key += [UInt8(count & 0xff), UInt8(count >> 8)]
    }
    return key
  }

  /// 0 if the key has no count.
  static func entryCount(ofIndexBlock key: UnsafeRawBufferPointer) -> Int {
    let start = 1 + RevisionKey.byteCount
    return key.count == start + 2 ? Int(key[start]) | Int(key[start + 1]) << 8 : 0
  }

  static func isIndexBlock(_ key: UnsafeRawBufferPointer) -> Bool { key.first == UInt8(ascii: "x") }

  /// The bound in a key that `indexBlock` or `deletionList` made, or nil for a malformed key.
  static func bound(in key: UnsafeRawBufferPointer) -> ChangeRevision? {
    RevisionKey.revision(ofPiece: UnsafeRawBufferPointer(rebasing: key.dropFirst()))
  }

  /// The name in a key that `metadata` made, or nil for another key.
  static func metadataName(of key: UnsafeRawBufferPointer) -> String? {
    guard key.first == UInt8(ascii: "m") else { return nil }
    return String(decoding: key.dropFirst(), as: UTF8.self)
  }
}

extension ChangeRevision {
  /// The lowest revision above this one.
  var successor: ChangeRevision { ChangeRevision(main: main, sub: sub &+ 1) }
}

extension MDB_val {
  /// The bytes in the form that LMDB takes; it does not write to them.
  @inline(__always)
  init(_ bytes: UnsafeRawBufferPointer) {
    self.init(mv_size: bytes.count, mv_data: UnsafeMutableRawPointer(mutating: bytes.baseAddress))
  }
}

extension [UInt8] {
  /// `withUnsafeBytes` for a body that throws `StorageError`.
  func withBytes<Value>(
    _ body: (UnsafeRawBufferPointer) throws(StorageError) -> Value
  ) throws(StorageError) -> Value {
    try withUnsafeBufferPointer { bytes throws(StorageError) in
      try body(UnsafeRawBufferPointer(bytes))
    }
  }
}
