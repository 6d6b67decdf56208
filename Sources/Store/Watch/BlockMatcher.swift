import MartletBase
import MartletMVCC

/// Groups the events of one block by the watched spans that contain their keys. Its memory is reused for each block.
///
/// Invariant: between blocks it is empty, and `firstHit` and `lastHit` of every span are `noIndex`.
struct BlockMatcher: ~Copyable {
  /// One event for one span.
  struct Hit {
    let frame: EventFrame
    /// The next event for the same span, or `noIndex`.
    fileprivate(set) var next: Int32
  }

  /// The memory for more hits is freed after the block.
  private static let keptHitsMax: Int = 1 << 16

  private var hits: [Hit] = []
  /// The spans that have hits, in the order of their first ones.
  private var spans: [Int32] = []

  var isEmpty: Bool { hits.isEmpty && spans.isEmpty }

  @inline(__always)
  var spanCount: Int { spans.count }

  @inline(__always)
  subscript(hit: Int32) -> Hit { hits[Int(hit)] }

  /// Collects the events after revision `main`. The block must stay alive until `removeAll`.
  mutating func match(_ block: EventBlock, above main: Int64, in index: borrowing IntervalIndex) {
    assert(isEmpty, "a block is matched during the delivery of another one")
    guard let base = block.block.bytes.baseAddress else { return }
    var frame = EventFrame(base: base)
    for position in 0..<block.count {
      if position > 0 { frame = frame.next }
      guard frame.main > main else { continue }
      index.forEachSpan(holding: frame.key) { span in
        let hit = Int32(hits.count)
        hits.append(Hit(frame: frame, next: noIndex))
        if index.spans[span].firstHit == noIndex {
          index.spans[span].firstHit = hit
          spans.append(span)
        } else {
          hits[Int(index.spans[span].lastHit)].next = hit
        }
        index.spans[span].lastHit = hit
      }
    }
  }

  /// Returns a span and its first hit, and resets the span. Must be called once for each position below `spanCount`.
  @inline(__always)
  func takeSpan(
    at position: Int,
    in index: borrowing IntervalIndex
  ) -> (span: Int32, firstHit: Int32) {
    let span: Int32 = spans[position]
    let firstHit: Int32 = index.spans[span].firstHit
    assert(firstHit != noIndex, "a span was taken twice, or removed during a delivery")
    index.spans[span].firstHit = noIndex
    index.spans[span].lastHit = noIndex
    return (span, firstHit)
  }

  @inline(__always)
  mutating func removeAll() {
    spans.removeAll(keepingCapacity: true)
    hits.removeAll(keepingCapacity: hits.capacity < Self.keptHitsMax)
  }
}
