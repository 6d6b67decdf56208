import CMartletSupport
import MartletBase
import MartletCrypto

/// Converts between batches and the frames of one segment, plain or encrypted. One thread at a time may use it.
final class FrameCodec {
  private let salt: UInt64
  /// Nil in a plain segment.
  private let cipher: Cipher?
  /// The last encrypted frame. The batch stays plain, because it may have to be appended again.
  private var buffer = ByteWriter()

  init(sequence: UInt64, salt: UInt64, key: SecretKey?) {
    self.salt = salt
    let use = withUnsafeBytes(of: (sequence.littleEndian, salt.littleEndian)) { Array($0) }
    cipher = key.map { Cipher($0.derived(for: "log segment", salt: use)) }
  }

  /// Throws if the segment is encrypted, and not with `key`.
  convenience init<Files>(_ segment: Segment<Files>, key: SecretKey?) throws(LogError) {
    if segment.isEncrypted {
      guard let key else { throw .keyRequired(file: segment.path) }
      guard key.fingerprint == segment.keyFingerprint else { throw .wrongKey(file: segment.path) }
    }
    self.init(sequence: segment.sequence, salt: segment.salt, key: segment.isEncrypted ? key : nil)
  }

  /// The length of the batch's frame, without padding.
  func frameBytes(_ batch: LogBatch) -> Int {
    batch.byteCount + (cipher == nil ? 0 : Cipher.overheadBytes)
  }

  /// The batch's frame for the position `offset`, and its checksum. The bytes are valid until the next call, or until
  /// the batch changes.
  func encode(
    _ batch: LogBatch,
    durableOffset: Int,
    previous: UInt32,
    offset: Int
  ) -> (bytes: UnsafeRawBufferPointer, checksum: UInt32) {
    precondition(batch.byteCount <= LogBatch.frameBytesMax, "batch of \(batch.byteCount) bytes")
    let count = frameBytes(batch)
    var header = FrameHeader(
      payloadBytes: UInt32(count - FrameHeader.byteCount),
      durableOffset: UInt32(durableOffset),
      previous: previous,
      payloadChecksum: batch.payloadChecksum,
      recordCount: UInt32(batch.recordCount)
    )
    var frame = batch.frameStart
    if let cipher {
      let records = UnsafeRawBufferPointer(
        start: frame + FrameHeader.byteCount,
        count: batch.payloadBytes
      )
      frame = buffer.reserve(count)
      let payload = frame + FrameHeader.byteCount
      withUnsafeBytes(of: Self.binding(header, offset)) {
        cipher.seal(records, boundTo: $0, into: payload)
      }
      header.payloadChecksum = martlet_crc32c(0, payload, Int(header.payloadBytes))
    }
    let checksum = header.encode(into: frame, salt: salt, offset: offset)
    return (UnsafeRawBufferPointer(start: frame, count: count), checksum)
  }

  /// The records of the frame at `offset`, whose payload is `range` of `block`; nil if they are not authentic.
  func records(
    in block: ByteBlock,
    _ range: Range<Int>,
    of header: FrameHeader,
    at offset: Int
  ) -> (block: ByteBlock, range: Range<Int>)? {
    guard let cipher else { return (block, range) }
    guard range.count >= Cipher.overheadBytes else { return nil }
    defer { withExtendedLifetime(block) {} }
    let count = range.count - Cipher.overheadBytes
    let base = UnsafeMutableRawPointer.allocate(byteCount: max(count, 1), alignment: 16)
    let plain = ByteBlock(adopting: base, count: count)
    let isAuthentic = withUnsafeBytes(of: Self.binding(header, offset)) {
      cipher.open(UnsafeRawBufferPointer(rebasing: block.bytes[range]), boundTo: $0, into: base)
    }
    return isAuthentic ? (plain, 0..<count) : nil
  }

  /// The associated data, which ties a payload to its place in the log.
  private static func binding(_ header: FrameHeader, _ offset: Int) -> (UInt32, UInt32) {
    (UInt32(truncatingIfNeeded: offset).littleEndian, header.previous.littleEndian)
  }
}
