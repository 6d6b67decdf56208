import MartletBase
import MartletProto
import Synchronization

// The pairs in the response to a change: previous pairs, and the ranges of a txn. They are omitted if no client reads the response, as at
// every member but the one that received the request. Those that do not fit into the reply are only measured, and read later.
extension Store {
  /// Appends the pairs of `span` that the next operation of `change` replaces or deletes.
  func appendPreviousPairs(
    key: UnsafeRawBufferPointer,
    rangeEnd: UnsafeRawBufferPointer,
    field: Int,
    in change: inout WriteTransaction,
    reply: inout ByteWriter
  ) {
    guard let end = change.later.end(of: reply) else { return }
    let span = KeySpan(key: key, rangeEnd: rangeEnd)
    var room: Int = end - reply.count
    index.scan(span, at: .max) { record, _ in
      room -= Int(record.pairBytes)
      return room >= 0
    }
    guard room >= 0 else {
      let pinned: PinnedRevision = pin(change)
      let range = PinnedRange(key: key, rangeEnd: rangeEnd, field: field, pinned)
      leaveForLater(range, applyContext(within: change), in: &change, reply: reply)
      return
    }
    index.scan(span, at: .max) { record, _ in
      if let pair = readPair(of: record) { reply.append(field: field, content: pair.encoded) }
      noteSteps(Self.stepsPerRead)
      return true
    }
  }

  /// Appends the RangeResponse of a txn's operation.
  func appendRange(
    _ request: Etcdserverpb.RangeRequest.View,
    in change: inout WriteTransaction,
    reply: inout ByteWriter
  ) {
    statistics.rangeCounter.add(1, ordering: .relaxed)
    let context = applyContext(at: change.readRevision)
    ResponseHeader.writeNested(revision: context.revision, into: &reply)
    guard let end = change.later.end(of: reply) else { return }
    let start: Int = reply.count
    let isNewest: Bool = request.revision <= 0
    do throws(StoreError) {
      let wanted: Int64 = isNewest ? context.revision : request.revision
      if try context.appendRange(request, at: wanted, until: end, into: &reply) { return }
    } catch {
      precondition(error == .corrupt, "a range within a txn failed after its checks: \(error)")
      return noteMissingPair()
    }
    reply.truncate(to: start)
    let range = PinnedRange(request, isNewest ? pin(change) : pin(request.revision))
    let extent: PinnedRange.Extent? = leaveForLater(
      range,
      isNewest ? applyContext(within: change) : context,
      in: &change,
      reply: reply
    )
    extent?.appendCount(into: &reply)
  }

  /// A context for reads inside a batch.
  @inline(__always)
  func applyContext(at main: Int64) -> ReadContext {
    ReadContext(
      store: self,
      reader: applyReader,
      revision: main,
      compacted: compacted,
      isApply: true
    )
  }

  /// A context that reads what `pin(change)` holds.
  private func applyContext(within change: WriteTransaction) -> ReadContext {
    var context: ReadContext = applyContext(at: change.main - 1)
    context.laterChangeCount = change.count
    return context
  }

  /// Pins the state after the operations of `change` so far.
  private func pin(_ change: WriteTransaction) -> PinnedRevision {
    pin(change.main - 1, laterChangeCount: change.count)
  }

  private func pin(_ revision: Int64, laterChangeCount: UInt32 = 0) -> PinnedRevision {
    PinnedRevision(
      revision,
      laterChangeCount: laterChangeCount,
      current: current,
      of: self,
      generation: generation,
      pin: RevisionPin(revision, in: pins)
    )
  }

  /// Measures a range, and notes its place in the response. Returns nil, with `damage` set, if a pair cannot be read.
  @discardableResult
  private func leaveForLater(
    _ range: PinnedRange,
    _ context: ReadContext,
    in change: inout WriteTransaction,
    reply: borrowing ByteWriter
  ) -> PinnedRange.Extent? {
    guard let extent = try? range.measure(context) else {
      noteMissingPair()
      return nil
    }
    range.forgetOrder()
    change.later.add(range, byteCount: extent.bytes, after: reply)
    return extent
  }
}
