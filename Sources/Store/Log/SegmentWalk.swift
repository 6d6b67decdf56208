import MartletBase
import MartletCrypto

/// The position of a record in the log.
struct RecordPlace {
  /// The index of its segment among those that are read.
  var segment: Int
  var frameOffset: Int
  /// The offset of the record in its file.
  var offset: Int
}

/// The end of a log that was read without finding damage.
struct WalkEnd {
  /// The segment in which writing continues, as an index among those that were read.
  var segment: Int
  /// The end of the frames in that segment.
  var end: SegmentEnd
  /// The offsets at which the frames of the earlier segments end.
  var earlierEnds: [Int]
  /// The frames after the end that are incomplete, or follow an incomplete one.
  var torn: [(segment: Int, offset: Int)]
}

/// Reads segments in order and finds the log's end. See FORMAT.md, "Torn tail or damage".
enum SegmentWalk {
  static func walk<Files: FileSystem>(
    _ segments: [Segment<Files>],
    key: SecretKey?,
    blockBytes: Int,
    _ visit: (LogRecord, RecordPlace) throws(LogError) -> Void
  ) throws(LogError) -> WalkEnd {
    var position = 0
    var previous: UInt32?
    var earlierEnds: [Int] = []
    // A problem with the key is found before any frame is read, so that it is not mistaken for damage.
    var codecs: [FrameCodec] = []
    for segment in segments { codecs.append(try FrameCodec(segment, key: key)) }
    while true {
      var segment = segments[position]
      let next = position + 1 < segments.count ? segments[position + 1] : nil
      let header = try next?.frameHeader(at: SegmentHeader.byteCount)
      if let header {
        // The next segment's first frame names the end of this one. What lies behind was abandoned after an
        // error.
        segment.byteCount = min(segment.byteCount, Int(header.durableOffset))
      }
      let end = try read(
        segment,
        at: position,
        codecs[position],
        previous: previous,
        blockBytes: blockBytes,
        visit
      )
      guard let header else {
        let torn =
          try tornFrames(segment, after: end, blockBytes).map { (segment: position, offset: $0) }
          + tornFrames(unused: segments[(position + 1)...], after: end, blockBytes)
          .map { (segment: position + 1, offset: $0) }
        return WalkEnd(segment: position, end: end, earlierEnds: earlierEnds, torn: torn)
      }
      guard Int(header.durableOffset) == end.offset, header.previous == end.checksum else {
        throw .damaged(file: segment.path, offset: end.offset, .frame)
      }
      previous = end.checksum
      earlierEnds.append(end.offset)
      position += 1
    }
  }

  private static func read<Files: FileSystem>(
    _ segment: Segment<Files>,
    at position: Int,
    _ codec: FrameCodec,
    previous: UInt32?,
    blockBytes: Int,
    _ visit: (LogRecord, RecordPlace) throws(LogError) -> Void
  ) throws(LogError) -> SegmentEnd {
    try segment.readFrames(previous: previous, blockBytes: blockBytes) {
      (stored, range, offset, header) throws(LogError) in
      guard let (block, payload) = codec.records(in: stored, range, of: header, at: offset) else {
        throw .damaged(file: segment.path, offset: offset, .record)
      }
      let base = offset + FrameHeader.byteCount - payload.lowerBound
      let bad = try RecordFormat.forEachRecord(of: block, in: payload, count: header.recordCount) {
        (record, at) throws(LogError) in
        try visit(
          record,
          RecordPlace(segment: position, frameOffset: offset, offset: base + at)
        )
      }
      if let bad { throw .damaged(file: segment.path, offset: base + bad, .record) }
    }
  }

  /// The offsets of the frames that were being written after `end`. Throws if one shows that `end` was synced.
  private static func tornFrames<Files: FileSystem>(
    _ segment: Segment<Files>,
    after end: SegmentEnd,
    _ blockBytes: Int
  ) throws(LogError) -> [Int] {
    let later = try segment.headers(after: end.offset, blockBytes: blockBytes)
    guard later.allSatisfy({ $0.durableOffset <= end.offset }) else {
      throw .damaged(file: segment.path, offset: end.offset, .frame)
    }
    // Frames from before the last sync were abandoned after an error.
    let recent = later.filter { $0.durableOffset >= end.groupOffset }.map(\.offset)
    let isBegun = try segment.beginsFrame(at: end.offset, after: end.checksum)
    return isBegun ? [end.offset] + recent : recent
  }

  /// The offsets of the frames that were being written in the first of the segments after the log's end. Throws if any
  /// of them contains a synced frame.
  private static func tornFrames<Files: FileSystem>(
    unused segments: ArraySlice<Segment<Files>>,
    after end: SegmentEnd,
    _ blockBytes: Int
  ) throws(LogError) -> [Int] {
    let start = SegmentHeader.byteCount
    guard let first = segments.first else { return [] }
    for later in segments.dropFirst() where try later.frameHeader(at: start) != nil {
      throw .damaged(file: first.path, offset: start, .frame)
    }
    let beginning = SegmentEnd(offset: start, checksum: end.checksum, groupOffset: start)
    return try tornFrames(first, after: beginning, blockBytes)
  }
}
