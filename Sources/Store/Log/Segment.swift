import CMartletSupport
import MartletBase
import MartletFiles

/// The names of a log's files.
package enum SegmentNames {
  package static let lock = "LOCK"
  /// The segment being prepared.
  package static let preparing = "prepare.tmp"
  /// Disk space that the member holds for one more segment.
  package static let reserve: String = "segment.reserve"
  /// Despite its name, it is not a spare segment.
  package static let witness = "spare-witness.tmp"

  static func name(_ sequence: UInt64) -> String {
    Hex.encode(sequence) + ".log"
  }

  /// The sequence in a segment's file name; nil for names of other files.
  package static func sequence(of name: String) -> UInt64? {
    guard name.utf8.count == 20, name.hasSuffix(".log") else { return nil }
    guard let sequence = UInt64(name.prefix(16), radix: 16), sequence > 0 else { return nil }
    return Self.name(sequence) == name ? sequence : nil
  }

  static func spareName(_ sequence: UInt64) -> String {
    "spare-" + name(sequence).dropLast(4) + ".tmp"
  }

  /// Whether a file of this name is one of a log.
  package static func isOwn(_ name: String) -> Bool {
    name == lock || name == preparing || name == witness || isSpare(name)
      || sequence(of: name) != nil
  }

  package static func isSpare(_ name: String) -> Bool {
    name.hasPrefix("spare-") && name.hasSuffix(".tmp") && name != witness
  }
}

/// An open segment file.
struct Segment<Files: FileSystem>: Sendable {
  let handle: FileHandle<Files>
  let sequence: UInt64
  let salt: UInt64
  /// Nil in a plain segment.
  let keyFingerprint: UInt64?
  /// The file's size.
  var byteCount: Int

  var path: String { handle.path }
  var isEncrypted: Bool { keyFingerprint != nil }

  /// Opens the segment `sequence` and checks its header.
  init(
    opening directory: String,
    _ sequence: UInt64,
    _ files: Files,
    _ mode: FileMode
  ) throws(LogError) {
    let path = directory + "/" + SegmentNames.name(sequence)
    let handle = try FileHandle(files, path, mode)
    let header = try SegmentHeader.read(from: handle)
    guard header.sequence == sequence else {
      throw .damaged(file: path, offset: 0, .segmentHeader)
    }
    byteCount = try LogError.wrapping(files.size(handle.file))
    // The whole file was synced before it got its name, so no crash can shorten it.
    guard byteCount >= Int(header.fileBytes) else {
      throw .damaged(file: path, offset: byteCount, .cutShort)
    }
    // Offsets are 32 bits wide in the format, so nothing was written beyond.
    byteCount = min(byteCount, Int(UInt32.max))
    self.handle = handle
    self.sequence = sequence
    salt = header.salt
    keyFingerprint = header.keyFingerprint
  }

  /// The header of the frame at `offset`, if there is a valid one.
  func frameHeader(at offset: Int) throws(LogError) -> FrameHeader? {
    guard offset + FrameHeader.byteCount <= byteCount else { return nil }
    let block = try handle.block(offset..<offset + FrameHeader.byteCount)
    return FrameHeader(decoding: block.bytes, salt: salt, offset: offset)
  }
}

/// Where the valid frames of a segment end.
struct SegmentEnd {
  /// Where the next frame goes.
  var offset: Int
  /// The checksum of the last frame; 0 if the log has none yet.
  var checksum: UInt32
  /// The offset at which the frames start that may not have been synced.
  var groupOffset: Int
}

extension Segment {
  /// Calls `visit` with the payload of each valid frame from the segment's start on: the block that contains
  /// it, its range in the block, the frame's offset in the file, and the frame's header. `previous` is the
  /// checksum of the last frame in the segment before, or nil if that segment is gone.
  func readFrames(
    previous: UInt32?,
    blockBytes: Int,
    _ visit: (ByteBlock, Range<Int>, Int, FrameHeader) throws(LogError) -> Void
  ) throws(LogError) -> SegmentEnd {
    let start = SegmentHeader.byteCount
    var end = SegmentEnd(offset: start, checksum: previous ?? 0, groupOffset: start)
    var expected = previous
    var limit = byteCount
    var wanted = blockBytes
    while limit - end.offset >= FrameHeader.byteCount {
      let blockStart = end.offset
      let blockEnd = min(blockStart + wanted, limit)
      let block = try handle.block(blockStart..<blockEnd)
      // The file has shrunk since its size was read, so reading stops at its present end.
      if blockStart + block.count < blockEnd { limit = blockStart + block.count }
      wanted = blockBytes
      while true {
        let at = end.offset - blockStart
        guard block.count - at >= FrameHeader.byteCount else { break }
        let bytes = UnsafeRawBufferPointer(rebasing: block.bytes[at...])
        guard
          let header = FrameHeader(decoding: bytes, salt: salt, offset: end.offset),
          header.previous == expected ?? header.previous
        else { return end }
        let payload = at + FrameHeader.byteCount
        let payloadEnd = payload + Int(header.payloadBytes)
        if blockStart + payloadEnd > limit { return end }
        if payloadEnd > block.count {
          wanted = max(blockBytes, payloadEnd - at)
          break
        }
        let checksum = martlet_crc32c(
          0,
          bytes.baseAddress.map { $0 + FrameHeader.byteCount },
          Int(header.payloadBytes)
        )
        guard checksum == header.payloadChecksum else { return end }
        try visit(block, payload..<payloadEnd, end.offset, header)
        if end.offset != start { end.groupOffset = min(Int(header.durableOffset), end.offset) }
        end.offset = header.end(at: end.offset)
        end.checksum = header.checksum
        expected = header.checksum
      }
    }
    return end
  }

  /// Whether the bytes at `offset` are the remains of a frame that followed the one with the checksum `previous`.
  func beginsFrame(at offset: Int, after previous: UInt32) throws(LogError) -> Bool {
    let block = try handle.block(offset..<offset + FrameHeader.byteCount)
    defer { withExtendedLifetime(block) {} }
    return FrameHeader.follows(previous, block.bytes, salt: salt, offset: offset)
  }

  /// The valid headers that start after `offset`, whether or not their payloads are intact.
  func headers(
    after offset: Int,
    blockBytes: Int
  ) throws(LogError) -> [(offset: Int, durableOffset: Int)] {
    var found: [(offset: Int, durableOffset: Int)] = []
    var blockStart = FrameHeader.aligned(offset + 1)
    while byteCount - blockStart >= FrameHeader.byteCount {
      let block = try handle.block(blockStart..<min(blockStart + blockBytes, byteCount))
      var at = 0
      while block.count - at >= FrameHeader.byteCount {
        let rest = UnsafeRawBufferPointer(rebasing: block.bytes[at...])
        at += martlet_find_word(rest.baseAddress, rest.count, FrameHeader.magic.littleEndian)
        guard block.count - at >= FrameHeader.byteCount else { break }
        let bytes = UnsafeRawBufferPointer(rebasing: block.bytes[at...])
        if let header = FrameHeader(decoding: bytes, salt: salt, offset: blockStart + at) {
          found.append((blockStart + at, Int(header.durableOffset)))
        }
        at += FrameHeader.alignment
      }
      guard block.count >= FrameHeader.byteCount else { break }
      // The next block begins with the last bytes of this one, which were too few for a whole header.
      blockStart += (block.count - FrameHeader.byteCount) / 8 * 8 + FrameHeader.alignment
    }
    return found
  }
}
