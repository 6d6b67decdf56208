import MartletBase

/// The pairs of a response to a change that are read after the change: everybody waits while one is
/// made, so its response is not to have many or large values copied into it. Until then the response
/// is without them, and this knows where they belong.
struct DeferredPairs {
  private struct Gap {
    /// The place of the pairs in the response without any deferred ones.
    var offset: Int
    let range: PinnedRange
    let byteCount: Int
  }

  /// Where a part of the response begins.
  struct Mark {
    fileprivate var offset: Int
    fileprivate var gapCount: Int
    fileprivate var byteCount: Int
  }

  /// Where the response begins in the reply, after those to other calls.
  private let start: Int
  private let bytesMax: Int?
  private var gaps: [Gap] = []
  /// The length of all deferred pairs as fields.
  private var byteCount = 0

  /// More pairs than this at once are left for later also when responses to others have filled the reply.
  private static let smallBytesMax = 16 << 10

  /// For a response that begins at `start`. Small pairs are written into it until the response has
  /// `bytesMax` bytes, large ones until the whole reply has. Nil means that no client reads the response.
  init(start: Int = 0, bytesMax: Int? = nil) {
    self.start = start
    self.bytesMax = bytesMax
  }

  var isEmpty: Bool { gaps.isEmpty }

  /// How long the reply may become by the pairs of one operation; nil if the response needs none.
  @inline(__always)
  func end(of reply: borrowing ByteWriter) -> Int? {
    guard let bytesMax else { return nil }
    let ownEnd: Int = ReadContext.end(after: start, bytesMax)
    return min(ownEnd, max(bytesMax, reply.count + Self.smallBytesMax))
  }

  /// Notes that the pairs of a measured range, which have `byteCount` bytes, belong at the end of the reply.
  mutating func add(_ range: PinnedRange, byteCount: Int, after reply: borrowing ByteWriter) {
    gaps.append(Gap(offset: reply.count, range: range, byteCount: byteCount))
    self.byteCount += byteCount
  }

  /// The end of the reply, where a part of the response is going to begin.
  func mark(_ reply: borrowing ByteWriter) -> Mark {
    Mark(offset: reply.count, gapCount: gaps.count, byteCount: byteCount)
  }

  /// Makes everything since `mark`, pairs that come later too, one length-delimited field.
  mutating func closeField(_ field: Int, since mark: Mark, in reply: inout ByteWriter) {
    guard gaps.count > mark.gapCount else {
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
    for place in mark.gapCount..<gaps.count { gaps[place].offset += bytes.count }
  }

  /// Takes the finished response out of `reply` if pairs of it are still to be read.
  @inline(__always)
  func takePieces(from reply: inout ByteWriter) -> ResponsePieces? {
    gaps.isEmpty ? nil : makePieces(from: &reply)
  }

  private func makePieces(from reply: inout ByteWriter) -> ResponsePieces {
    var response = ResponseParts()
    let bytes: UnsafeRawBufferPointer = reply.bytes
    var offset: Int = start
    for gap in gaps {
      response.append(UnsafeRawBufferPointer(rebasing: bytes[offset..<gap.offset]))
      response.append(gap.range, byteCount: gap.byteCount)
      offset = gap.offset
    }
    response.append(UnsafeRawBufferPointer(rebasing: bytes[offset...]))
    reply.truncate(to: start)
    return ResponsePieces(response)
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
