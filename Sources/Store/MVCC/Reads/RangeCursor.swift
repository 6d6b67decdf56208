package import MartletBase
package import MartletProto
import Synchronization

/// A range that is answered in several messages, all at one revision.
///
/// Pins its revision from creation to `close` (or its end), which holds compaction up until
/// `Store.revokePins` is called. Use it on one thread at a time.
package final class RangeCursor {
  private let range: PinnedRange
  private let header: ResponseHeader

  /// The most bytes that one key adds to a message in addition to its pair: tag and length.
  private static let pairOverheadBytes = 6

  /// Throws `.compacted` or `.futureRevision`.
  fileprivate init(
    _ request: Etcdserverpb.RangeRequest.View,
    store: Store,
    header: ResponseHeader
  ) throws(StoreError) {
    range = try PinnedRange(request, store: store)
    self.header = header
  }

  /// Whether the revision was taken away, so that `next` throws `.compacted`.
  package var isRevoked: Bool { range.isRevoked }

  /// Releases the revision. The cursor is at its end afterwards.
  package func close() {
    range.close()
  }

  /// Appends the next RangeStreamResponse. Returns whether another one follows.
  ///
  /// A message takes as many pairs as fit `bytesMax`, and at least one. Header, count and more come
  /// in the last one. Throws as `ResponsePieces.next` does, with nothing written.
  package func next(
    bytesMax: Int,
    reader: StoreReader,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    let start = reply.count
    do throws(StoreError) {
      let isLast = try range.withContext(reader) { context throws(StoreError) in
        try appendMessage(context, bytesMax: bytesMax, into: &reply)
      }
      reply.closeField(1, since: start)
      if isLast { close() }
      return !isLast
    } catch {
      reply.truncate(to: start)
      throw error
    }
  }

  /// Appends the content of one RangeResponse and returns whether it is the last.
  private func appendMessage(
    _ context: ReadContext,
    bytesMax: Int,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    if range.countOnly {
      header.write(revision: Revision(range.revision), into: &reply)
      reply.append(field: 4, varint: Int64(range.total(context)))
      return true
    }
    let before = reply.count
    let hasMore = try range.forEachPair(context, bytesWanted: bytesMax) { pair throws(StoreError) in
      let pairBytes = try context.sentBytes(pair, keysOnly: range.keysOnly)
      let size = reply.count - before + pairBytes + Self.pairOverheadBytes
      if size > bytesMax && reply.count > before { return false }
      try context.append(pair, keysOnly: range.keysOnly, into: &reply)
      return true
    }
    guard let hasMore else { return false }
    // The header is field 1 and comes before the pairs.
    var head = ByteWriter(capacity: 64)
    header.write(revision: Revision(range.revision), into: &head)
    reply.insert(head.bytes, at: before)
    if hasMore { reply.append(field: 3, varint: UInt64(1)) }
    reply.append(field: 4, varint: Int64(hasMore ? range.total(context) : range.taken))
    return true
  }
}

extension Store {
  /// Whether a range can be streamed: in order of keys, without filters by revision.
  package static func isStreamable(_ request: Etcdserverpb.RangeRequest.View) -> Bool {
    !request.needsGathering
  }

  /// Begins a range in several messages. The request must be `isStreamable`; its bytes are copied.
  /// Throws `.compacted` or `.futureRevision`. Any thread.
  package func rangeCursor(
    _ request: Etcdserverpb.RangeRequest.View,
    header: ResponseHeader
  ) throws(StoreError) -> RangeCursor {
    precondition(Self.isStreamable(request))
    statistics.rangeCounter.add(1, ordering: .relaxed)
    return try RangeCursor(request, store: self, header: header)
  }
}
