import MartletBase
import MartletMVCC

/// Reads the previous pairs of events on the hub's thread, which must not wait for the disk. After a pair was not in memory, it
/// makes the following scans load the pairs on their thread.
final class PreviousPairReader {
  /// A miss wastes a scan, and loading pairs that are in memory wastes little.
  private static let loadingScansPerMiss: Int = 8

  private let store: Store
  private let reader: StoreReader
  /// Whether a read has failed since the last scan ended, for another reason than a pair that is not in memory.
  private(set) var hasFailed: Bool = false
  /// How many further scans load previous pairs. Invariant: within `0...loadingScansPerMiss`.
  private var loadingScansLeft: Int = 0
  /// Whether the latest scan loads previous pairs.
  private var isScanLoading: Bool = false
  /// Whether the pairs of the block being dispatched were just loaded. They are then read without a check, so that a watch
  /// advances however quickly the page cache evicts them.
  private var arePairsLoaded: Bool = false

  init(_ store: Store) {
    self.store = store
    reader = store.makeReader()
  }

  /// Calls `body` with the pair that the event's key had before; nil if it had none. Throws `.corrupt` or `.unreadable`, the
  /// latter also if the pair is not in memory.
  @inline(__always)
  func withPair(
    before frame: EventFrame,
    _ body: (UnsafeRawBufferPointer?) -> Void
  ) throws(StoreError) {
    func read() throws(StoreError) {
      try store.withPair(of: frame.key, at: Revision(frame.main - 1), reader: reader, body)
    }
    guard !arePairsLoaded else { return try read() }
    guard try reader.withoutWaiting(read) != nil else { throw .unreadable }
  }

  /// Must be called after `withPair` has thrown `.unreadable`.
  func noteUnreadable() {
    if reader.takeObstacle() == nil {
      hasFailed = true
    } else {
      loadingScansLeft = Self.loadingScansPerMiss
    }
  }

  /// Decides whether a new scan loads the previous pairs.
  func prepare(_ scan: inout EventScan) {
    isScanLoading = scan.wantsPreviousPairs && loadingScansLeft > 0
    if isScanLoading { loadingScansLeft -= 1 }
    scan.loadsPreviousPairs = isScanLoading
  }

  func noteEndOfScan() {
    hasFailed = false
  }

  /// Runs `dispatch`, which sends the events of the latest scan.
  func withScannedPairs(_ dispatch: () -> Void) {
    arePairsLoaded = isScanLoading
    dispatch()
    arePairsLoaded = false
  }
}
