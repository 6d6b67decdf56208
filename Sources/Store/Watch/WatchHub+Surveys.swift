import MartletBase
import MartletMVCC

// Finding the watches that have events in a large revision that a scan has met.
extension WatchHub {
  func beginSurvey(of revision: LargeRevision) {
    for slot in ready where watchers[slot].next > revision.main {
      watchers[slot].flags.remove(.inScan)
    }
    survey = RevisionSurvey(revision: revision, filter: scanFilter())
  }

  /// The scan of the next part; nil if there is no survey, or no watch needs it any more.
  func continueSurvey() -> EventScan? {
    guard let survey, ready.contains(where: { watchers[$0].flags.contains(.inScan) }) else {
      survey = nil
      return nil
    }
    var scan = EventScan(from: Revision(survey.revision.main), filter: survey.filter)
    scan.limits = limits.revision
    scan.part = (survey.revision, survey.rest)
    return scan
  }

  /// Adds a part to the survey. After the last, each watch either gets a transfer or has passed the revision.
  func note(_ part: RevisionPart) {
    guard var current = survey.take() else { preconditionFailure("no survey is in progress") }
    forEachSpan(of: part.events, above: part.events.after.rawValue) { span, firstHit in
      current.extents[span] = extent(from: firstHit, after: current.extents[span] ?? EventExtent())
    }
    if let rest = part.rest {
      current.rest = rest
      survey = current
      return
    }
    cancelRangeCompacted()
    for slot in ready where watchers[slot].flags.contains(.inScan) {
      guard let extent = current.extents[watchers[slot].span] else { continue }
      beginTransfer(of: current.revision, extent, to: slot)
    }
    settle(.inScan, through: current.revision.main)
  }

  /// Adds to `earlier` the events of one span and revision, of which `firstHit` is the first.
  func extent(from firstHit: Int32, after earlier: EventExtent = EventExtent()) -> EventExtent {
    let main: Int64 = hits[Int(firstHit)].frame.main
    var extent: EventExtent = earlier
    var hit: Int32 = firstHit
    while hit != noIndex, hits[Int(hit)].frame.main == main {
      extent.add(hits[Int(hit)].frame)
      hit = hits[Int(hit)].next
    }
    return extent
  }
}
