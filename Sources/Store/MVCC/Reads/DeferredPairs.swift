import MartletBase

/// The pairs of a response to a change that are read after the change: everybody waits while one is
/// made, so its response is not to have hundreds of large values copied into it. Until then the response
/// is without them, and this knows where they belong.
struct DeferredPairs {
  struct Pair {
    /// The place of the pair's content in the response without any of these pairs.
    var offset: Int
    /// The change that the pair is stored under.
    var main: Int64
    var sub: UInt32
    var byteCount: UInt32
  }

  /// Where a part of the response begins.
  struct Mark {
    fileprivate var offset: Int
    fileprivate var pairCount: Int
    fileprivate var byteCount: Int
  }

  /// Where the response begins in the reply, after those to other calls.
  private let start: Int
  private let bytesMax: Int
  private(set) var pairs: [Pair] = []
  /// The length of all of them.
  private(set) var byteCount = 0
  /// The oldest revision at which any of them was read.
  private(set) var oldestRevision = Int64.max

  /// From this length on a pair is a large one, which is left for later also when responses to others
  /// have filled the reply.
  static let largePairBytes = 16 << 10

  /// For a response that begins at `start`. Small pairs are written into it until the response has
  /// `bytesMax` bytes, large ones until the whole reply has.
  init(start: Int = 0, bytesMax: Int = .max) {
    self.start = start
    self.bytesMax = bytesMax
  }

  /// Notes a revision at which pairs of the response are read.
  mutating func note(revision: Int64) {
    oldestRevision = min(oldestRevision, revision)
  }

  /// Appends a pair as a field of the response, or defers it if it does not fit.
  @inline(__always)
  mutating func append(
    _ pair: UnsafeRawBufferPointer,
    main: Int64,
    sub: UInt32,
    field: Int,
    into reply: inout ByteWriter
  ) {
    if !postpone(byteCount: pair.count, main: main, sub: sub, field: field, into: &reply) {
      reply.append(field: field, content: pair)
    }
  }

  /// Notes a pair of `count` bytes for later if it does not fit, and returns whether it did.
  @inline(__always)
  mutating func postpone(
    byteCount count: Int,
    main: Int64,
    sub: UInt32,
    field: Int,
    into reply: inout ByteWriter
  ) -> Bool {
    let before = count >= Self.largePairBytes ? 0 : start
    guard reply.count - before + count > bytesMax else { return false }
    reply.append(field: field, lengthOfContent: count)
    pairs.append(Pair(offset: reply.count, main: main, sub: sub, byteCount: UInt32(count)))
    byteCount += count
    return true
  }

  /// The end of the reply, where a part of the response is going to begin.
  func mark(_ reply: borrowing ByteWriter) -> Mark {
    Mark(offset: reply.count, pairCount: pairs.count, byteCount: byteCount)
  }

  /// Makes everything since `mark`, pairs that come later too, one length-delimited field.
  mutating func closeField(_ field: Int, since mark: Mark, in reply: inout ByteWriter) {
    guard pairs.count > mark.pairCount else {
      return reply.closeField(field, since: mark.offset)
    }
    let length = reply.count - mark.offset + byteCount - mark.byteCount
    var head = ByteWriter(capacity: 16)
    head.append(field: field, lengthOfContent: length)
    insert(head.bytes, at: mark, in: &reply)
  }

  /// Puts bytes before everything since `mark`.
  mutating func insert(
    _ bytes: UnsafeRawBufferPointer,
    at mark: Mark,
    in reply: inout ByteWriter
  ) {
    reply.insert(bytes, at: mark.offset)
    for place in mark.pairCount..<pairs.count { pairs[place].offset += bytes.count }
  }
}

extension ByteWriter {
  /// Puts bytes before everything from `offset` on.
  mutating func insert(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
    openGap(bytes.count, at: offset)
    let end = count
    truncate(to: offset)
    append(bytes)
    advance(by: end - count)
  }
}

/// A response to a change with the pairs that are still to be read. One thread at a time.
final class ChangeResponse {
  /// The response without `pairs`, whose offsets count from its beginning.
  private let bytes: [UInt8]
  private let pairs: [DeferredPairs.Pair]
  private let pinned: PinnedRevision
  /// How much of `bytes` and of `pairs` has been written.
  private var position = 0
  private var taken = 0
  private var pairPieces = PairPieces()
  /// The length of the whole response.
  let length: Int

  init(_ bytes: [UInt8], _ later: DeferredPairs, startingAt start: Int, _ pinned: PinnedRevision) {
    self.bytes = bytes
    self.pinned = pinned
    length = bytes.count + later.byteCount
    pairs = later.pairs.map {
      DeferredPairs.Pair(
        offset: $0.offset - start,
        main: $0.main,
        sub: $0.sub,
        byteCount: $0.byteCount
      )
    }
  }

  /// Appends what follows until `reply` has `end` bytes. Returns whether that was the last of it.
  /// Throws as `PinnedRevision.withContext` does, or `.corrupt`.
  func append(
    _ reader: StoreReader,
    until end: Int,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    try pinned.withContext(reader) { context throws(StoreError) in
      while taken < pairs.count {
        let pair = pairs[taken]
        guard appendBytes(upTo: pair.offset, until: end, into: &reply), reply.count < end else {
          return false
        }
        let content = try context.reader.pair(pair.main, pair.sub)
        guard content.count == pair.byteCount else { throw .corrupt }
        guard pairPieces.append(content, until: end, into: &reply) else {
          context.reader.keep(content, pair.main, pair.sub)
          return false
        }
        taken += 1
      }
      return appendBytes(upTo: bytes.count, until: end, into: &reply)
    }
  }

  /// Returns whether all of it was appended.
  private func appendBytes(upTo offset: Int, until end: Int, into reply: inout ByteWriter) -> Bool {
    let length = min(offset - position, max(end - reply.count, 0))
    bytes.withUnsafeBytes {
      reply.append(UnsafeRawBufferPointer(rebasing: $0[position..<position + length]))
    }
    position += length
    return position == offset
  }

  var isRevoked: Bool { pinned.isRevoked }

  func close() {
    pinned.close()
  }
}
