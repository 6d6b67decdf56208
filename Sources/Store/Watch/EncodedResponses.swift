import MartletBase
import MartletMVCC

/// Encoded events for one span and one block. A *chunk* is the body of one response. Each form of the events
/// is encoded only once, however many watches it is sent to.
struct EncodedResponses: ~Copyable {
  /// The events of one response.
  struct Chunk {
    var firstMain: Int64
    var lastMain: Int64
    /// The revision of the first event that was left out after this chunk; nil when all events were encoded.
    var nextMain: Int64?
    var eventCount: Int
    /// The offset of the body in `scratch`, if it is not `direct`.
    var start: Int
    var count: Int
    /// The body, if it can be taken from the block as it is.
    var direct: UnsafeRawBufferPointer?
    /// The body in memory that streams may keep, if it is long enough for that.
    var shared: SharedBytes?
  }

  private(set) var chunks: [Chunk] = []
  private var scratch = ByteWriter(capacity: 4096)
  /// The chunks of each form.
  private var forms = [Range<Int>?](repeating: nil, count: Watcher.Flags.formCount)

  /// Bodies of at least this size, in bytes, are shared by reference, so that the transport does not copy
  /// them.
  static let sharedBytesMin = 8 << 10
  /// A body of one event is sent as a slice of the block from this size on, in bytes. With a shorter one, a
  /// slow stream would keep the whole block in memory for the sake of a small part.
  static let slicedBytesMin = 64 << 10
  private static let keptBytesMax = 1 << 20

  /// Removes all chunks.
  mutating func removeAll() {
    chunks.removeAll(keepingCapacity: true)
    for form in forms.indices { forms[form] = nil }
    if scratch.count > Self.keptBytesMax {
      scratch = ByteWriter(capacity: 4096)
    } else {
      scratch.removeAll()
    }
  }

  func known(_ form: Watcher.Flags) -> Range<Int>? { forms[Int(form.rawValue)] }

  mutating func note(_ range: Range<Int>, as form: Watcher.Flags) {
    forms[Int(form.rawValue)] = range
  }

  /// Removes the chunks in `range`, which must be the last ones.
  mutating func drop(_ range: Range<Int>) {
    guard !range.isEmpty else { return }
    let first = chunks[range.lowerBound]
    if first.direct == nil { scratch.truncate(to: first.start) }
    chunks.removeSubrange(range)
  }

  /// The body of a chunk, valid until the next change.
  func body(_ chunk: Int) -> UnsafeRawBufferPointer {
    if let direct = chunks[chunk].direct { return direct }
    let start = chunks[chunk].start
    return UnsafeRawBufferPointer(
      rebasing: scratch.bytes[start..<start + chunks[chunk].count]
    )
  }

  /// Whether the chunks from `start` on are long enough to be sent before the next event, which is of
  /// revision `main`. This is false within a revision. If it is true, the last chunk records that events
  /// continue at `main`.
  mutating func isFull(since start: Int, main: Int64, bytesMax: Int) -> Bool {
    guard chunks.count > start, let last = chunks.last, last.lastMain != main else {
      return false
    }
    guard last.start + last.count - chunks[start].start > bytesMax else { return false }
    chunks[chunks.count - 1].nextMain = main
    return true
  }

  /// Whether an event of revision `main` has to begin a new chunk.
  func needsNewChunk(since start: Int, main: Int64, adding bytes: Int, bytesMax: Int) -> Bool {
    guard chunks.count > start, let last = chunks.last else { return true }
    return last.lastMain != main && last.count + bytes > bytesMax
  }

  /// The length of the last chunk's body.
  var lastChunkBytes: Int { chunks[chunks.count - 1].count }

  mutating func beginChunk(main: Int64) {
    chunks.append(
      Chunk(
        firstMain: main,
        lastMain: main,
        eventCount: 0,
        start: scratch.count,
        count: 0
      )
    )
  }

  /// Adds an event to the last chunk, encoded as in the block.
  mutating func append(_ frame: EventFrame) {
    let index = chunks.count - 1
    if chunks[index].eventCount == 0 {
      chunks[index].direct = frame.fieldBytes
    } else {
      if let direct = chunks[index].direct {
        scratch.append(direct)
        chunks[index].direct = nil
      }
      scratch.append(frame.fieldBytes)
    }
    closeEvent(frame, bytes: frame.fieldBytes.count)
  }

  /// Adds an event to the last chunk, with its key's previous pair.
  mutating func append(_ frame: EventFrame, previous pair: UnsafeRawBufferPointer) {
    let index = chunks.count - 1
    if let direct = chunks[index].direct {
      scratch.append(direct)
      chunks[index].direct = nil
    }
    let before = scratch.count
    frame.appendField(withPrevious: pair, to: &scratch)
    closeEvent(frame, bytes: scratch.count - before)
  }

  private mutating func closeEvent(_ frame: EventFrame, bytes: Int) {
    let index = chunks.count - 1
    chunks[index].lastMain = frame.main
    chunks[index].eventCount += 1
    chunks[index].count += bytes
  }

  /// Makes the long chunks in `range` available by reference: as slices of `block` or, if they go to
  /// `severalWatches`, as copies.
  mutating func share(_ range: Range<Int>, of block: ByteBlock, severalWatches: Bool) {
    for chunk in range where chunks[chunk].count >= Self.sharedBytesMin {
      if chunks[chunk].count >= Self.slicedBytesMin, let direct = chunks[chunk].direct,
        let start = offset(of: direct, in: block.bytes)
      {
        chunks[chunk].shared = SharedBytes(block, start..<start + direct.count)
      } else if severalWatches {
        chunks[chunk].shared = SharedBytes(copying: body(chunk))
      }
    }
  }

  private func offset(
    of part: UnsafeRawBufferPointer,
    in whole: UnsafeRawBufferPointer
  ) -> Int? {
    guard let start = part.baseAddress, let base = whole.baseAddress else { return nil }
    return start - base
  }
}
