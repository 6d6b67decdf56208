import CMartletSupport
import MartletBase

/// The header of a frame. FORMAT.md describes it.
struct FrameHeader: Equatable {
  static let byteCount = 32
  static let magic: UInt32 = 0x5246_4c4d
  static let alignment = 8

  /// The length of the payload, without the header and the padding.
  var payloadBytes: UInt32
  /// Everything before this offset was known to be synced when the frame was written. It is an offset in the
  /// frame's own segment, except in a segment's first frame, where it is the end of the segment before.
  var durableOffset: UInt32
  /// The checksum of the frame before.
  var previous: UInt32
  var payloadChecksum: UInt32
  var recordCount: UInt32
  /// The checksum of the header itself. `encode` computes it and ignores this value.
  var checksum: UInt32 = 0

  /// The offset at which the next frame starts if this one starts at `offset`.
  func end(at offset: Int) -> Int {
    Self.aligned(offset + Self.byteCount + Int(payloadBytes))
  }

  static func aligned(_ offset: Int) -> Int {
    (offset + alignment - 1) & ~(alignment - 1)
  }

  /// Writes the header over the 32 bytes at `target` and returns its checksum.
  func encode(into target: UnsafeMutableRawPointer, salt: UInt64, offset: Int) -> UInt32 {
    func put(_ word: UInt32, _ position: Int) {
      target.storeBytes(of: word.littleEndian, toByteOffset: position * 4, as: UInt32.self)
    }
    put(Self.magic, 0)
    put(payloadBytes, 1)
    put(durableOffset, 2)
    put(previous, 3)
    put(payloadChecksum, 4)
    put(recordCount, 5)
    put(0, 6)
    let checksum = martlet_crc32c(Self.seed(salt: salt, offset: offset), target, 28)
    put(checksum, 7)
    return checksum
  }
}

extension FrameHeader {
  /// Decodes the header at the start of `bytes`. The result is nil unless the header was written at this
  /// offset and since the file was last prepared: a recycled file still contains frames of earlier segments,
  /// which had other salts.
  init?(decoding bytes: UnsafeRawBufferPointer, salt: UInt64, offset: Int) {
    guard bytes.count >= Self.byteCount, let base = bytes.baseAddress else { return nil }
    func word(_ position: Int) -> UInt32 {
      UInt32(littleEndian: base.loadUnaligned(fromByteOffset: position * 4, as: UInt32.self))
    }
    guard word(0) == Self.magic else { return nil }
    guard martlet_crc32c(Self.seed(salt: salt, offset: offset), base, 28) == word(7) else {
      return nil
    }
    payloadBytes = word(1)
    durableOffset = word(2)
    previous = word(3)
    payloadChecksum = word(4)
    recordCount = word(5)
    checksum = word(7)
  }

  /// Whether `bytes`, valid as a header or not, were written as the header after the frame with the checksum `previous`.
  static func follows(
    _ previous: UInt32,
    _ bytes: UnsafeRawBufferPointer,
    salt: UInt64,
    offset: Int
  ) -> Bool {
    guard bytes.count >= byteCount else { return false }
    let found = bytes.loadUnaligned(fromByteOffset: 12, as: UInt32.self)
    if previous != 0, found == previous.littleEndian { return true }
    // The reference itself may be the damaged part.
    var corrected = Array(bytes.prefix(byteCount))
    corrected.withUnsafeMutableBytes {
      $0.storeBytes(of: previous.littleEndian, toByteOffset: 12, as: UInt32.self)
    }
    return corrected.withUnsafeBytes {
      FrameHeader(decoding: $0, salt: salt, offset: offset) != nil
    }
  }

  private static func seed(salt: UInt64, offset: Int) -> UInt32 {
    let words = (salt.littleEndian, UInt64(offset).littleEndian)
    return withUnsafeBytes(of: words) { martlet_crc32c(0, $0.baseAddress, $0.count) }
  }
}

/// The header of a segment. FORMAT.md describes it.
struct SegmentHeader: Equatable {
  /// The offset at which the frames start.
  static let byteCount = 4096
  static let magic: UInt64 = 0x3147_4f4c_5452_414d
  static let plainVersion: UInt32 = 1
  private static let encryptedVersion: UInt32 = 2
  /// The length of the fields in each version, including the checksum that ends them.
  private static let plainBytes = 36
  private static let encryptedBytes = 48

  var sequence: UInt64
  var salt: UInt64
  /// The file's size when it was prepared. The file may be larger, but never smaller.
  var fileBytes: UInt32
  /// `SecretKey.fingerprint` of the log's key; nil in a plain segment.
  var keyFingerprint: UInt64?

  func encode(into writer: inout ByteWriter) {
    let start = writer.count
    func appendChecksum() {
      let written = UnsafeRawBufferPointer(rebasing: writer.bytes[start...])
      writer.append(integer: martlet_crc32c(0, written.baseAddress, written.count).littleEndian)
    }
    let version = keyFingerprint == nil ? Self.plainVersion : Self.encryptedVersion
    writer.append(integer: Self.magic.littleEndian)
    writer.append(integer: version.littleEndian)
    writer.append(integer: fileBytes.littleEndian)
    writer.append(integer: sequence.littleEndian)
    writer.append(integer: salt.littleEndian)
    appendChecksum()
    if let keyFingerprint {
      writer.append(integer: keyFingerprint.littleEndian)
      appendChecksum()
    }
    let rest = Self.byteCount - (writer.count - start)
    writer.reserve(rest).initializeMemory(as: UInt8.self, repeating: 0, count: rest)
    writer.advance(by: rest)
  }
}

extension SegmentHeader {
  /// Reads a header. Errors name `path`.
  init(decoding bytes: UnsafeRawBufferPointer, path: String) throws(LogError) {
    guard bytes.count >= Self.plainBytes, let base = bytes.baseAddress else {
      throw .damaged(file: path, offset: 0, .segmentHeader)
    }
    func load<Value: FixedWidthInteger>(_ offset: Int, _: Value.Type) -> Value {
      Value(littleEndian: base.loadUnaligned(fromByteOffset: offset, as: Value.self))
    }
    guard
      load(0, UInt64.self) == Self.magic,
      load(32, UInt32.self) == martlet_crc32c(0, base, 32)
    else { throw .damaged(file: path, offset: 0, .segmentHeader) }
    switch load(8, UInt32.self) {
    case Self.plainVersion: keyFingerprint = nil
    case Self.encryptedVersion:
      guard bytes.count >= Self.encryptedBytes, load(44, UInt32.self) == martlet_crc32c(0, base, 44)
      else { throw .damaged(file: path, offset: 0, .segmentHeader) }
      keyFingerprint = load(36, UInt64.self)
    case let version: throw .formatUnknown(file: path, version: version)
    }
    fileBytes = load(12, UInt32.self)
    sequence = load(16, UInt64.self)
    salt = load(24, UInt64.self)
  }

  /// Reads the header of an open segment.
  static func read<Files: FileSystem>(
    from handle: FileHandle<Files>
  ) throws(LogError) -> SegmentHeader {
    let block = try handle.block(0..<encryptedBytes)
    return try SegmentHeader(decoding: block.bytes, path: handle.path)
  }
}
