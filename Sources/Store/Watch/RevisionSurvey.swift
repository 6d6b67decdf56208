import MartletMVCC

/// The sub-revisions between which a span has events in one revision.
struct EventExtent {
  private var puts: ClosedRange<Int64>?
  private var deletes: ClosedRange<Int64>?

  /// Adds the events of one span and revision, beginning with `firstHit`. They must follow those that were added before.
  mutating func add(from firstHit: Int32, in hits: borrowing BlockMatcher) {
    let main: Int64 = hits[firstHit].frame.main
    var hit: Int32 = firstHit
    while hit != noIndex, hits[hit].frame.main == main {
      add(hits[hit].frame)
      hit = hits[hit].next
    }
  }

  private mutating func add(_ frame: EventFrame) {
    let sub = Int64(frame.sub)
    if frame.isDelete {
      deletes = (deletes?.lowerBound ?? sub)...sub
    } else {
      puts = (puts?.lowerBound ?? sub)...sub
    }
  }

  /// The sub-revisions with events that pass a watch's filters; nil if there are none.
  func subs(for flags: Watcher.Flags) -> ClosedRange<Int64>? {
    let puts: ClosedRange<Int64>? = flags.contains(.noPut) ? nil : puts
    let deletes: ClosedRange<Int64>? = flags.contains(.noDelete) ? nil : deletes
    guard let puts, let deletes else { return puts ?? deletes }
    return min(puts.lowerBound, deletes.lowerBound)...max(puts.upperBound, deletes.upperBound)
  }
}

/// A span's events in a block that have turned out too large to be encoded at once.
struct LargeEvents {
  /// Nil if it is compacted already.
  let revision: LargeRevision?
  let extent: EventExtent
}

/// One pass over a large revision in the store, shared by the watches that are `inScan`. It finds where each span has its
/// events, so that a watch reads only that part: otherwise every watch of a single key would read millions of events.
struct RevisionSurvey {
  let revision: LargeRevision
  let filter: [EventScan.Span]?
  /// The sub-revisions that are still to be read.
  var rest: ClosedRange<Int64> = 0...Int64.max
  /// By span. A span that is added meanwhile has no watch in the survey, so the reuse of its place is harmless.
  var extents: [Int32: EventExtent] = [:]
}
