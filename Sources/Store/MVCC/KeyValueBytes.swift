import MartletBase

/// The parts of an encoded `mvccpb.KeyValue`, for writing one. A tombstone has only the key.
///
/// The encoding is canonical: fields in order of their numbers, zeros and empty ones left out. Two
/// members that apply the same entry therefore store the same bytes.
struct KeyValueParts {
  var key: UnsafeRawBufferPointer
  var createRevision: Int64 = 0
  var modRevision: Int64 = 0
  var version: Int64 = 0
  var value = UnsafeRawBufferPointer(start: nil, count: 0)
  var lease: Int64 = 0

  /// Six tags, and a varint for each.
  private static let overheadBytesMax = 6 * (1 + 10)

  @inline(__always)
  func encode(into writer: inout ByteWriter) {
    // A memtable keeps the buffer of a large pair, so the lease must not make it double.
    _ = writer.reserve(key.count + value.count + Self.overheadBytesMax)
    if !key.isEmpty { writer.append(field: 1, content: key) }
    writer.append(field: 2, varint: createRevision)
    writer.append(field: 3, varint: modRevision)
    writer.append(field: 4, varint: version)
    if !value.isEmpty { writer.append(field: 5, content: value) }
    writer.append(field: 6, varint: lease)
  }
}

/// An encoded `mvccpb.KeyValue` read back: numbers, and slices of the encoded bytes.
struct KeyValueBytes {
  let encoded: UnsafeRawBufferPointer
  private(set) var key = UnsafeRawBufferPointer(start: nil, count: 0)
  private(set) var createRevision: Int64 = 0
  private(set) var modRevision: Int64 = 0
  private(set) var version: Int64 = 0
  private(set) var value = UnsafeRawBufferPointer(start: nil, count: 0)
  private(set) var lease: Int64 = 0
  /// Where the value's field begins and ends; empty when there is none.
  private(set) var valueField = 0..<0

  /// Returns nil when the bytes are not an encoding that `KeyValueParts` writes.
  init?(_ encoded: UnsafeRawBufferPointer) {
    self.encoded = encoded
    var offset = 0
    while offset < encoded.count {
      let start = offset
      let tag = encoded[offset]
      offset += 1
      guard let number = Varint.read(encoded, at: &offset) else { return nil }
      switch tag {
      case 0x10: createRevision = Int64(bitPattern: number)
      case 0x18: modRevision = Int64(bitPattern: number)
      case 0x20: version = Int64(bitPattern: number)
      case 0x30: lease = Int64(bitPattern: number)
      case 0x0a, 0x2a:
        guard number <= UInt64(encoded.count - offset) else { return nil }
        let end = offset + Int(number)
        let slice = UnsafeRawBufferPointer(rebasing: encoded[offset..<end])
        offset = end
        if tag == 0x0a {
          key = slice
        } else {
          value = slice
          valueField = start..<end
        }
      default: return nil
      }
    }
    guard !key.isEmpty else { return nil }
  }

  /// The key of an encoded pair, without reading the rest.
  @inline(__always)
  static func key(of encoded: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    guard encoded.count > 2, encoded[0] == 0x0a else { return nil }
    var offset = 1
    guard let length = Varint.read(encoded, at: &offset), length > 0,
      length <= UInt64(encoded.count - offset)
    else { return nil }
    return UnsafeRawBufferPointer(rebasing: encoded[offset..<offset + Int(length)])
  }

  /// Appends the pair without its value as field `field`.
  func appendWithoutValue(field: Int, into reply: inout ByteWriter) {
    reply.append(field: field, lengthOfContent: encoded.count - valueField.count)
    if valueField.isEmpty {
      reply.append(encoded)
    } else {
      reply.append(UnsafeRawBufferPointer(rebasing: encoded[..<valueField.lowerBound]))
      reply.append(UnsafeRawBufferPointer(rebasing: encoded[valueField.upperBound...]))
    }
  }
}
