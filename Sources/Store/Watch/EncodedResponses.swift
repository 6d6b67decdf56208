import MartletBase
import MartletMVCC

/// Why no response was encoded.
enum WriteFailure: Error {
  /// A previous pair cannot be read.
  case read(StoreError)
  /// The first revision with wanted events is large. It begins with this hit.
  case large(firstHit: Int32)
}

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

  /// How much one call of `write` encodes. Sizes are in bytes.
  struct Bounds {
    /// No further revision begins once the chunks exceed this.
    let bytesMax: Int
    /// Events of several revisions share a chunk up to this size.
    let chunkBytesMax: Int
    /// A revision with more is large.
    let revisionBytesMax: Int
    let isOneChunk: Bool
    /// A revision that has turned out large.
    var largeMain: Int64 = .max
  }

  /// Invariant: empty between spans.
  private(set) var chunks: [Chunk] = []
  /// How many events were ever encoded.
  private(set) var encodedEventCount: Int = 0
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
    assert(range.upperBound == chunks.count, "chunks are dropped before later ones")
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

  /// Encodes, as chunks, the hits from `hit` and `revision` on that watches of this form want, and returns the chunks.
  ///
  /// It stops between two revisions when the chunks are long enough, and before a large revision. `hit` is then the first that was
  /// left out. Sizes are known only while encoding, because even a delete can have a long previous pair. Throws with no chunk added.
  mutating func write(
    _ hit: inout Int32,
    of hits: borrowing BlockMatcher,
    from revision: Int64,
    _ form: Watcher.Flags,
    _ bounds: Bounds,
    _ previousPairs: PreviousPairReader
  ) throws(WriteFailure) -> Range<Int> {
    let start = chunks.count
    /// The revision of the last event, and where it begins in the last chunk.
    var last: (main: Int64, offset: Int) = (0, 0)
    var firstWantedHit: Int32 = noIndex
    var following = hit
    while following != noIndex {
      hit = following
      let frame = hits[hit].frame
      following = hits[hit].next
      let main = frame.main
      guard main >= revision, !form.contains(frame.isDelete ? .noDelete : .noPut) else { continue }
      if isFull(since: start, main: main, bytesMax: main < bounds.largeMain ? bounds.bytesMax : 0) {
        break
      }
      let bytes = frame.fieldBytes.count
      if needsNewChunk(since: start, main: main, adding: bytes, bytesMax: bounds.chunkBytesMax) {
        if bounds.isOneChunk, isFull(since: start, main: main, bytesMax: 0) { break }
        beginChunk(main: main)
      }
      if firstWantedHit == noIndex { firstWantedHit = hit }
      if main != last.main {
        last = (main, lastChunkBytes)
      } else if lastChunkBytes - last.offset > bounds.revisionBytesMax {
        drop(start..<chunks.count)
        guard hits[firstWantedHit].frame.main < main else {
          throw .large(firstHit: firstWantedHit)
        }
        hit = firstWantedHit
        var shorter: Bounds = bounds
        shorter.largeMain = main
        return try write(&hit, of: hits, from: revision, form, shorter, previousPairs)
      }
      encodedEventCount += 1
      guard form.contains(.previousPair) else {
        append(frame)
        continue
      }
      do throws(StoreError) {
        try previousPairs.withPair(before: frame) { pair in
          if let pair { append(frame, previous: pair) } else { append(frame) }
        }
      } catch {
        drop(start..<chunks.count)
        throw .read(error)
      }
    }
    return start..<chunks.count
  }

  /// Whether the chunks from `start` on are long enough to be sent before the next event, which is of
  /// revision `main`. This is false within a revision. If it is true, the last chunk records that events
  /// continue at `main`.
  private mutating func isFull(since start: Int, main: Int64, bytesMax: Int) -> Bool {
    guard chunks.count > start, let last = chunks.last, last.lastMain != main else {
      return false
    }
    guard last.start + last.count - chunks[start].start > bytesMax else { return false }
    chunks[chunks.count - 1].nextMain = main
    return true
  }

  /// Whether an event of revision `main` has to begin a new chunk.
  private func needsNewChunk(
    since start: Int,
    main: Int64,
    adding bytes: Int,
    bytesMax: Int
  ) -> Bool {
    guard chunks.count > start, let last = chunks.last else { return true }
    return last.lastMain != main && last.count + bytes > bytesMax
  }

  /// The length of the last chunk's body.
  private var lastChunkBytes: Int { chunks[chunks.count - 1].count }

  private mutating func beginChunk(main: Int64) {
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
  private mutating func append(_ frame: EventFrame) {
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
  private mutating func append(_ frame: EventFrame, previous pair: UnsafeRawBufferPointer) {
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
