import MartletBase
import MartletProto

/// Reads protobuf's wire format from the part of a message that has arrived.
struct WireInput {
  /// The value after the tag of a field.
  struct Value {
    /// The value of a varint; 0 for anything else.
    var bits: UInt64 = 0
    /// The length of the content that follows, in bytes; 0 for a varint.
    var length = 0
    var isNumber = false
    /// Whether the content has a length prefix: a message, a string, bytes or packed numbers.
    var isDelimited = false
  }

  private let bytes: UnsafeRawBufferPointer
  private let start: Int
  /// How many of the bytes have been read.
  private(set) var used = 0

  /// `offset` is where `bytes` begins in the message.
  init(_ bytes: UnsafeRawBufferPointer, offset: Int) {
    self.bytes = bytes
    start = offset
  }

  /// The offset in the message of the next byte to read.
  var offset: Int { start + used }
  /// How many bytes have arrived and are not read yet.
  var left: Int { bytes.count - used }

  /// The next `count` bytes, which must have arrived.
  mutating func take(_ count: Int) -> UnsafeRawBufferPointer {
    let taken = UnsafeRawBufferPointer(rebasing: bytes[used..<used + count])
    used += count
    return taken
  }

  /// The next varint. When it has not arrived in full, returns nil and reads nothing.
  mutating func varint() throws(DecodeError) -> UInt64? {
    var end = used
    if let value = Varint.read(bytes, at: &end) {
      used = end
      return value
    }
    guard left < Varint.bytesMax else { throw .malformed }
    return nil
  }

  /// Reads the value of a varint field, or the content length of any other field, after a tag with
  /// this wire type. Nil when that has not arrived yet.
  mutating func value(ofType wireType: UInt64) throws(DecodeError) -> Value? {
    switch wireType {
    case 0: return try varint().map { Value(bits: $0, isNumber: true) }
    case 1: return Value(length: 8)
    case 2:
      guard let length = try varint() else { return nil }
      guard let length = Int(exactly: length) else { throw .malformed }
      return Value(length: length, isDelimited: true)
    case 5: return Value(length: 4)
    default: throw .malformed
    }
  }
}
