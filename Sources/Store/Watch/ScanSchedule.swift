import MartletBase
import MartletMVCC

/// Decides which revisions the next scan of the store reads, and for which ready watches. These get the flag `inScan`.
///
/// A hub has one scan at a time, which its watches share.
struct ScanSchedule {
  /// After this many scans that have ended before one of their watches, the newer watches get a scan of their own.
  private static let distantScansMax: Int = 3
  /// Up to this number of spans, the scan itself leaves out events that no watch wants.
  static let filterSpansMax: Int = 16

  private(set) var isScanning: Bool = false
  /// Invariant: at most `distantScansMax`.
  private var distantScanCount: Int = 0
  /// The large revision that the scans are going through. Invariant: while it exists, every scan reads a part of it.
  private var survey: RevisionSurvey?

  /// Begins the next scan; nil if no watch needs one.
  mutating func begin(for ready: [Int32], in table: borrowing WatchTable) -> EventScan? {
    precondition(!isScanning, "a scan is in progress")
    if let survey, ready.contains(where: { table[$0].flags.contains(.inScan) }) {
      isScanning = true
      var scan = EventScan(from: Revision(survey.revision.main), filter: survey.filter)
      scan.part = (survey.revision, survey.rest)
      return scan
    }
    survey = nil
    guard !ready.isEmpty else { return nil }
    isScanning = true
    let oldest: Int64 = oldestServedRevision(of: ready, in: table)
    var from: Int64 = .max
    var wantsPreviousPairs: Bool = false
    for slot in ready where table[slot].next >= oldest {
      table[slot].flags.insert(.inScan)
      from = min(from, table[slot].next)
      if table[slot].flags.contains(.previousPair) { wantsPreviousPairs = true }
    }
    assert(from != .max, "a scan has no watch")
    var scan = EventScan(from: Revision(from), filter: Self.filter(for: ready, in: table))
    scan.wantsPreviousPairs = wantsPreviousPairs
    return scan
  }

  mutating func end() {
    isScanning = false
  }

  /// Notes the last revision that a scan has read, before its events are dispatched.
  mutating func noteScanned(
    through revision: Int64,
    for ready: [Int32],
    in table: borrowing WatchTable
  ) {
    let isDistant: Bool = ready.contains {
      table[$0].flags.contains(.inScan) && table[$0].next > revision + 1
    }
    if isDistant { distantScanCount += 1 }
    assert(distantScanCount <= Self.distantScansMax, "the newer watches have missed their scan")
  }

  /// Watches that lack an older revision than this are left out of the next scan.
  ///
  /// Usually a scan serves all ready watches, so that those further behind reach the others and share their scans. To keep a long
  /// catch-up from delaying a watch that is nearly current, some scans serve only the newer half of the revisions.
  private mutating func oldestServedRevision(
    of ready: [Int32],
    in table: borrowing WatchTable
  ) -> Int64 {
    guard distantScanCount >= Self.distantScansMax else { return .min }
    distantScanCount = 0
    var oldest: Int64 = .max
    var newest: Int64 = .min
    for slot in ready {
      oldest = min(oldest, table[slot].next)
      newest = max(newest, table[slot].next)
    }
    return newest - (newest - oldest) / 2
  }

  /// The spans of the watches in the scan; nil if they are too many for a filter.
  private static func filter(
    for ready: [Int32],
    in table: borrowing WatchTable
  ) -> [EventScan.Span]? {
    var spans: Set<Int32> = []
    for slot in ready where table[slot].flags.contains(.inScan) {
      spans.insert(table[slot].span)
      if spans.count > filterSpansMax { return nil }
    }
    return spans.map { table.keys(of: $0) }
  }

  // MARK: Large revisions

  /// Makes the following scans read a large revision in parts, for those watches of the last scan that have not passed it.
  mutating func beginSurvey(
    of revision: LargeRevision,
    for ready: [Int32],
    in table: borrowing WatchTable
  ) {
    assert(survey == nil, "a survey has met another large revision")
    for slot in ready where table[slot].next > revision.main {
      table[slot].flags.remove(.inScan)
    }
    survey = RevisionSurvey(revision: revision, filter: Self.filter(for: ready, in: table))
  }

  /// Adds the events of a span in the part that was just read.
  mutating func addToSurvey(_ span: Int32, from firstHit: Int32, in hits: borrowing BlockMatcher) {
    precondition(survey != nil, "no survey is in progress")
    survey?.extents[span, default: EventExtent()].add(from: firstHit, in: hits)
  }

  /// Ends a part, which `rest` follows. Returns the survey after its last part.
  mutating func endPart(before rest: ClosedRange<Int64>?) -> RevisionSurvey? {
    precondition(survey != nil, "no survey is in progress")
    guard let rest else { return survey.take() }
    survey?.rest = rest
    return nil
  }

  mutating func abandonSurvey() {
    survey = nil
  }
}
