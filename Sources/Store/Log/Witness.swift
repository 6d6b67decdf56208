import CMartletSupport
import MartletBase

/// A record, outside the segments, of how far the log was synced. FORMAT.md describes it.
struct Witness: Equatable {
  static let byteCount = 128
  private static let magic: UInt64 = 0x3154_4957_5452_414d
  private static let closedFlag: UInt64 = 1
  private static let volatileFlag: UInt64 = 2

  var metadata: LogMetadata
  /// The segment that was synced last, its salt, and the offset up to which it was synced.
  var sequence: UInt64
  var salt: UInt64
  var offset: Int
  var term: Term
  var vote: MemberID
  var last: LogRemains.Position
  /// The log was closed, so nothing was synced afterwards.
  var isClosed = false
  /// Syncs did not wait for the disk, so the record means nothing once the machine has restarted.
  var isVolatile = false
  /// `FileSystem.bootID` when the record was written; 0 if it was not known.
  var bootID: UInt64 = 0
  /// `FileSystem.identity` of the file to which the record was written.
  var fileID: UInt64 = 0

  func encode(into writer: inout ByteWriter) {
    let start = writer.count
    func put(_ word: UInt64) { writer.append(integer: word.littleEndian) }
    put(Self.magic)
    put(metadata.clusterID.rawValue)
    put(metadata.memberID.rawValue)
    put(sequence)
    put(salt)
    put(UInt64(offset))
    put(term.rawValue)
    put(vote.rawValue)
    put(last.term.rawValue)
    put(last.index.rawValue)
    put((isClosed ? Self.closedFlag : 0) | (isVolatile ? Self.volatileFlag : 0))
    put(bootID)
    put(fileID)
    put(0)
    put(0)
    put(UInt64(martlet_crc32c(0, writer.bytes.baseAddress.map { $0 + start }, Self.byteCount - 8)))
  }

  /// Throws if the segments, which were read up to `end`, lack something that was synced.
  func check<Files: FileSystem>(
    _ segments: [Segment<Files>],
    end: WalkEnd?,
    in directory: String
  ) throws(LogError) {
    // The segment may have been released since.
    if let first = segments.first, sequence < first.sequence { return }
    guard let end, let place = segments.firstIndex(where: { $0.sequence == sequence }) else {
      let path = directory + "/" + SegmentNames.name(sequence)
      throw .damaged(file: path, offset: 0, .missingSegment)
    }
    let path = segments[place].path
    guard segments[place].salt == salt else { throw .damaged(file: path, offset: 0, .lostEnd) }
    guard (end.segment, end.end.offset) < (place, offset) else { return }
    let stop = end.segment == place ? end.end.offset : SegmentHeader.byteCount
    throw .damaged(file: path, offset: stop, .lostEnd)
  }

  /// Whether a frame header shows that more was synced than this record says.
  func isOutdated<Files: FileSystem>(
    by segment: Segment<Files>,
    blockBytes: Int
  ) throws(LogError) -> Bool {
    guard segment.sequence >= sequence else { return false }
    let known = segment.sequence == sequence ? offset : SegmentHeader.byteCount
    if segment.sequence > sequence, let first = try segment.frameHeader(at: known),
      segment.sequence - 1 > sequence || Int(first.durableOffset) > offset
    {
      return true
    }
    return try segment.headers(after: known, blockBytes: blockBytes)
      .contains { $0.durableOffset > known }
  }
}

extension Witness {
  /// Returns nil unless `bytes` begin with an intact record.
  init?(decoding bytes: UnsafeRawBufferPointer) {
    guard bytes.count >= Self.byteCount else { return nil }
    func word(_ position: Int) -> UInt64 {
      UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: position * 8, as: UInt64.self))
    }
    guard word(0) == Self.magic,
      word(15) == UInt64(martlet_crc32c(0, bytes.baseAddress, Self.byteCount - 8))
    else { return nil }
    self.init(
      metadata: LogMetadata(clusterID: ClusterID(word(1)), memberID: MemberID(word(2))),
      sequence: word(3),
      salt: word(4),
      offset: Int(clamping: word(5)),
      term: Term(word(6)),
      vote: MemberID(word(7)),
      last: LogRemains.Position(term: Term(word(8)), index: LogIndex(word(9))),
      isClosed: word(10) & Self.closedFlag != 0,
      isVolatile: word(10) & Self.volatileFlag != 0,
      bootID: word(11),
      fileID: word(12)
    )
  }
}
