import CMartletSupport
import MartletBase

/// The fields before the body of a record.
struct RecordHeader {
  /// The longest encoding: the flags and five varints.
  static let bytesMax = 1 + 5 * 10
  /// Bounds the memory that a damaged length can claim.
  static let contentBytesMax = Int(Int32.max)
  static let checksumBytes = 4
  private static let tombstoneFlag: UInt8 = 1
  private static let compressedFlag: UInt8 = 2

  var isTombstone = false
  var contentBytes: Int
  /// The number of the dictionary, or 0 for none; nil if the body is not compressed.
  var dictionary: Int?
  var bodyBytes: Int
  /// The revision that was written before this one; `.first` if there is none.
  var predecessor = ChangeRevision.first

  init(contentBytes: Int) {
    self.contentBytes = contentBytes
    bodyBytes = contentBytes
  }

  /// `revision` is the record's, or nil if it has a `NamedKey`.
  @inline(__always)
  func encode(for revision: ChangeRevision?, into writer: inout ByteWriter) {
    writer.append(
      byte: (isTombstone ? Self.tombstoneFlag : 0) | (dictionary == nil ? 0 : Self.compressedFlag)
    )
    writer.append(varint: UInt64(contentBytes))
    if let dictionary {
      writer.append(varint: UInt64(dictionary))
      writer.append(varint: UInt64(bodyBytes))
    }
    guard let revision else { return }
    writer.append(varint: UInt64(revision.main - predecessor.main))
    writer.append(varint: UInt64(predecessor.sub))
  }

  /// Decodes the beginning of a record that has not been verified. Returns the header and its length, or nil.
  @inline(__always)
  static func decode(
    _ bytes: UnsafeRawBufferPointer,
    for revision: ChangeRevision?
  ) -> (header: RecordHeader, length: Int)? {
    var offset = 1
    guard let flags = bytes.first, flags <= tombstoneFlag | compressedFlag,
      let contentBytes = bytes.varint(at: &offset), contentBytes <= contentBytesMax
    else { return nil }
    var header = RecordHeader(contentBytes: contentBytes)
    header.isTombstone = flags & tombstoneFlag != 0
    if flags & compressedFlag != 0 {
      guard let dictionary = bytes.varint(at: &offset), let bodyBytes = bytes.varint(at: &offset),
        bodyBytes <= contentBytes
      else { return nil }
      header.dictionary = dictionary
      header.bodyBytes = bodyBytes
    }
    guard let revision else { return (header, offset) }
    guard let distance = bytes.varint(at: &offset), let sub = bytes.varint(at: &offset) else {
      return nil
    }
    header.predecessor = ChangeRevision(main: revision.main &- Int64(distance), sub: Int64(sub))
    return (header, offset)
  }
}

extension UnsafeRawBufferPointer {
  /// Reads a number below 2^63, and advances `offset`.
  @inline(__always)
  func varint(at offset: inout Int) -> Int? {
    guard let value = Varint.read(self, at: &offset, bitsMax: 63) else { return nil }
    return Int(truncatingIfNeeded: value)
  }
}

/// The CRC32C of `key` followed by `bytes`.
@inline(__always)
func checksum(key: UnsafeRawBufferPointer, _ bytes: UnsafeRawBufferPointer) -> UInt32 {
  martlet_crc32c(martlet_crc32c(0, key.baseAddress, key.count), bytes.baseAddress, bytes.count)
}
