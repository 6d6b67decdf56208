package import MartletBase

/// Divides the data of one stream into gRPC messages. Each has a prefix: a flag byte and four bytes
/// of length.
///
/// A message that arrives in one piece of data is returned in place; only one that is spread over
/// several pieces is copied to a buffer.
@usableFromInline
package struct MessageReader: ~Copyable {
  /// The length of the prefix of each message.
  @inlinable package static var prefixBytes: Int { 5 }
  /// A buffer that is larger than this is freed when its message is done.
  @inlinable package static var keptBytesMax: Int { 64 << 10 }
  /// The buffer grows to a message's declared length once this fraction of it has arrived, so that it is not copied
  /// again. Any earlier, a few bytes could reserve much memory.
  private static let arrivedDivisor = 8

  package enum Step {
    /// A whole message. The bytes are valid until the next call to this reader.
    case message(UnsafeRawBufferPointer, isCompressed: Bool)
    /// All data has been taken, and no further message is complete.
    case needsMore
    /// The peer violates the framing or the limit on messages; the stream cannot continue.
    case failure(RPCStatus)
  }

  private var partial = ByteWriter(capacity: 16)
  private var isDelivered = false
  /// Whether `partial` was grown for a message of more than `keptBytesMax`.
  private var isLarge = false
  /// The former buffer of the delivered message, after `shareBuffer()`.
  private var shared: ByteBlock?

  package init() {}

  /// How many bytes of an unfinished message are held.
  package var heldBytes: Int { isDelivered ? 0 : partial.count }

  /// Forgets what was gathered, for the next stream.
  package mutating func reset() {
    isDelivered = false
    shared = nil
    guard partial.count > 0 else { return }
    if isLarge || partial.count > Self.keptBytesMax {
      partial = ByteWriter(capacity: 16)
      isLarge = false
    } else {
      partial.removeAll()
    }
  }

  /// The buffer of the message that `next` returned last, so that parts of it can be kept without a copy. Nil if
  /// the message is small, or was returned in place.
  package mutating func shareBuffer() -> ByteBlock? {
    if isDelivered, partial.count > Self.keptBytesMax {
      shared = partial.takeBlock(nextCapacity: 0)
    }
    return shared
  }

  /// The length of the message whose prefix begins `bytes`.
  package static func length(inPrefix bytes: [UInt8]) -> Int {
    bytes[1..<prefixBytes].reduce(0) { $0 << 8 | Int($1) }
  }

  /// If `data` completes the prefix of a message of more than `bytesMax`, takes only that prefix and returns it. The caller must then
  /// take the message's bytes itself.
  package mutating func takePrefix(
    from data: inout UnsafeRawBufferPointer,
    ofMessageAbove bytesMax: Int
  ) -> [UInt8]? {
    if isDelivered { reset() }
    let missing: Int = Self.prefixBytes - partial.count
    guard missing > 0, data.count >= missing else { return nil }
    let prefix: [UInt8] = [UInt8](partial.bytes) + data[..<missing]
    guard Self.length(inPrefix: prefix) > bytesMax else { return nil }
    reset()
    data = UnsafeRawBufferPointer(rebasing: data[missing...])
    return prefix
  }

  /// Takes the next message off the front of `data`; call again until it answers `.needsMore`.
  package mutating func next(
    from data: inout UnsafeRawBufferPointer,
    messageBytesMax: Int
  ) -> Step {
    if isDelivered { reset() }
    guard partial.count == 0 else { return nextGathered(&data, messageBytesMax) }
    guard data.count >= Self.prefixBytes else {
      if data.count > 0 { take(data.count, from: &data) }
      return .needsMore
    }
    let length = Int(
      UInt32(bigEndian: data.loadUnaligned(fromByteOffset: 1, as: UInt32.self))
    )
    let flag = data[0]
    if let refusal = Self.refusal(flag, length, messageBytesMax) { return .failure(refusal) }
    let end = Self.prefixBytes + length
    guard data.count >= end else {
      take(data.count, from: &data)
      return .needsMore
    }
    let message = UnsafeRawBufferPointer(rebasing: data[Self.prefixBytes..<end])
    data = UnsafeRawBufferPointer(rebasing: data[end...])
    return .message(message, isCompressed: flag == 1)
  }

  private mutating func nextGathered(
    _ data: inout UnsafeRawBufferPointer,
    _ messageBytesMax: Int
  ) -> Step {
    if partial.count < Self.prefixBytes {
      take(min(Self.prefixBytes - partial.count, data.count), from: &data)
      guard partial.count == Self.prefixBytes else { return .needsMore }
    }
    let flag = partial.bytes[0]
    let length = Int(
      UInt32(bigEndian: partial.bytes.loadUnaligned(fromByteOffset: 1, as: UInt32.self))
    )
    if let refusal = Self.refusal(flag, length, messageBytesMax) { return .failure(refusal) }
    let end = Self.prefixBytes + length
    isLarge = end > Self.keptBytesMax
    if partial.count + data.count >= end / Self.arrivedDivisor {
      _ = partial.reserve(end - partial.count)
    }
    take(min(end - partial.count, data.count), from: &data)
    guard partial.count == end else { return .needsMore }
    isDelivered = true
    let message = UnsafeRawBufferPointer(rebasing: partial.bytes[Self.prefixBytes...])
    return .message(message, isCompressed: flag == 1)
  }

  private mutating func take(_ count: Int, from data: inout UnsafeRawBufferPointer) {
    partial.append(UnsafeRawBufferPointer(rebasing: data[..<count]))
    data = UnsafeRawBufferPointer(rebasing: data[count...])
  }

  private static func refusal(_ flag: UInt8, _ length: Int, _ messageBytesMax: Int) -> RPCStatus? {
    if flag > 1 { return .internal("grpc: received unexpected payload format \(flag)") }
    return length > messageBytesMax ? .messageTooLarge(length, max: messageBytesMax) : nil
  }
}
