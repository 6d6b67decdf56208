import MartletBase
import MartletStorage

/// The pairs of the first `limit` keys of a span at a revision, up to about `bytesMax` bytes.
struct PairRead {
  var span: KeySpan
  var revision: Int64
  var limit = Int.max
  var bytesMax = Int.max
  /// If set, the read has only the candidates for the first pair of this selection, which `wantsFirstByNumber`.
  var firstOf: PairSelection?
}

extension ReadContext {
  /// Resolves the keys of a read chunk by chunk, without holding the lock in `visit`. With `continuing`, it starts after the
  /// reader's last key. Returns false if `visit` did.
  @discardableResult
  func forEachChange(
    of read: PairRead,
    continuing: Bool = false,
    _ visit: (ChangeRevision) -> Bool
  ) -> Bool {
    if let selection = read.firstOf {
      return forEachCandidate(selection, read.span, at: read.revision, visit)
    }
    var count = 0
    var bytes = 0
    var hasMore = true
    while hasMore, count < read.limit {
      hasMore = resolve(
        read.span,
        at: read.revision,
        limit: read.limit - count,
        continuing: continuing || count > 0
      )
      for key in UnsafeBufferPointer(start: reader.chunk, count: reader.chunkCount) {
        guard bytes < read.bytesMax else { return true }
        guard visit(ChangeRevision(main: key.main, sub: Int64(key.sub))) else { return false }
        bytes += Int(key.pairBytes)
      }
      count += reader.chunkCount
    }
    return true
  }
}

/// Reads pairs from the disk in batches, so that a later read finds them in memory. A failure is left to that read.
struct PairLoader {
  /// How many pairs are requested from the disk together.
  static let batchPairsMax = 256

  private let reader: StoreReader
  /// Whether pairs that are in the page cache are also decompressed into the store's cache.
  private let decompresses: Bool
  private var batch: [ChangeRevision] = []
  /// How many pairs were added.
  private(set) var count = 0

  /// `reader` must be between `begin` and `end` during every call.
  init(_ reader: StoreReader, decompresses: Bool) {
    self.reader = reader
    self.decompresses = decompresses
  }

  /// Returns whether that has completed a batch.
  @discardableResult
  mutating func add(_ revision: ChangeRevision) -> Bool {
    count += 1
    batch.append(revision)
    guard batch.count == Self.batchPairsMax else { return false }
    finishBatch()
    return true
  }

  /// Waits until the pairs that were added are in memory.
  mutating func finishBatch() {
    reader.prefetch(batch)
    for revision in batch where decompresses || !reader.isResident(revision) {
      reader.load(revision)
    }
    batch.removeAll(keepingCapacity: true)
  }
}
