import Glibc
import MartletBase
import Synchronization

/// Revisions that are not in the store below yet, kept in memory in ascending order.
///
/// One thread appends. Any thread reads at the same time without a lock: an entry and its bytes
/// are written first, then `published` is raised past it (release); a reader looks only at entries
/// below the `published` it loaded (acquire). Nothing published is ever moved or changed, and the
/// memory is freed with the table.
final class Memtable: @unchecked Sendable {
  /// One revision, or a run of tombstones that begins with it.
  struct Entry {
    private static let tombstoneFlag: UInt = 1
    private static let runFlag: UInt = 2
    private static let flagBits: UInt = 2

    let revision: ChangeRevision
    /// The value's bytes, or the run, which the table retains.
    private let start: UnsafeRawPointer
    /// The value's length in the upper bits.
    private let lengthAndFlags: UInt

    @inline(__always)
    init(_ revision: ChangeRevision, start: UnsafeRawPointer, count: Int, tombstone: Bool) {
      self.revision = revision
      self.start = start
      lengthAndFlags = UInt(count) << Self.flagBits | (tombstone ? Self.tombstoneFlag : 0)
    }

    init(_ run: TombstoneRun) {
      revision = run.first
      start = UnsafeRawPointer(Unmanaged.passUnretained(run).toOpaque())
      lengthAndFlags = Self.runFlag
    }

    @inline(__always)
    var isRun: Bool { lengthAndFlags & Self.runFlag != 0 }

    @inline(__always)
    var run: TombstoneRun? { isRun ? Unmanaged.fromOpaque(start).takeUnretainedValue() : nil }

    /// Empty for a run.
    var value: RevisionValue {
      RevisionValue(
        bytes: UnsafeRawBufferPointer(start: start, count: Int(lengthAndFlags >> Self.flagBits)),
        tombstone: lengthAndFlags & Self.tombstoneFlag != 0
      )
    }
  }

  /// What a revision adds to `bytes` beside its value.
  static let entryBytes: Int = MemoryLayout<Entry>.size
  /// A segment of entries fills one chunk of the pool.
  private static let segmentShift = 15
  private static let segmentEntries = 1 << segmentShift
  private static let segmentsMax = 1 << 14
  /// Most revisions in one table.
  static let entriesMax = segmentEntries * segmentsMax
  /// A value of this size gets an allocation of its own, instead of a place in a chunk.
  static let blockBytesMin = 32 << 10

  private let pool: ChunkPool
  private let published = Atomic<Int>(0)
  private let segments: UnsafeMutablePointer<UnsafeMutablePointer<Entry>?>
  // Only the writer uses the following fields, and `deinit`, which runs when no other user is left.
  private var chunks: [UnsafeMutableRawPointer] = []
  private var blocks: [ByteBlock] = []
  private var runs: [TombstoneRun] = []
  private var free: UnsafeMutableRawPointer?
  private var freeBytes = 0
  /// Bytes of the values and their entries. Only the writer may read it until the table is sealed.
  private(set) var bytes = 0
  /// The part of `bytes` that stands for runs of tombstones, and is not in memory. The same rule applies.
  private(set) var borrowedBytes: Int = 0

  init(pool: ChunkPool) {
    self.pool = pool
    // The system provides zeroed pages without touching them, so an almost empty table costs almost nothing.
    let byteCount = Self.segmentsMax * MemoryLayout<UnsafeMutablePointer<Entry>?>.stride
    guard let zeroed = calloc(1, byteCount) else {
      fatalError("out of memory: \(byteCount) bytes for a memtable's directory")
    }
    segments = zeroed.bindMemory(
      to: UnsafeMutablePointer<Entry>?.self,
      capacity: Self.segmentsMax
    )
  }

  deinit {
    Glibc.free(segments)
    pool.give(chunks)
  }

  /// How many entries are published.
  var count: Int { published.load(ordering: .acquiring) }

  /// The entry at an index below a `count` seen before.
  @inline(__always)
  func entry(at index: Int) -> Entry {
    guard let segment = segments[index >> Self.segmentShift] else {
      preconditionFailure("entry \(index) of a memtable was never written")
    }
    return segment[index & (Self.segmentEntries - 1)]
  }

  /// The lowest revision, or nil while the table is empty.
  var first: ChangeRevision? { count > 0 ? entry(at: 0).revision : nil }

  /// Adds a revision above all others. Writer only.
  func append(_ revision: ChangeRevision, tombstone: Bool, _ value: UnsafeRawBufferPointer) {
    guard value.count < Self.blockBytesMin else {
      var copy = ByteWriter(capacity: value.count)
      copy.append(value)
      return append(revision, tombstone: tombstone, keeping: copy.takeBlock(nextCapacity: 0))
    }
    let start = claim(value.count)
    if let source = value.baseAddress { start.copyMemory(from: source, byteCount: value.count) }
    publish(Entry(revision, start: start, count: value.count, tombstone: tombstone))
  }

  /// Adds a revision above all others without copying its value: the table keeps the block. Writer only.
  func append(_ revision: ChangeRevision, tombstone: Bool, keeping block: ByteBlock) {
    guard let start = block.bytes.baseAddress else { preconditionFailure("a block without memory") }
    blocks.append(block)
    publish(Entry(revision, start: start, count: block.count, tombstone: tombstone))
  }

  /// Adds tombstones above all other revisions. Writer only.
  func append(_ run: TombstoneRun) {
    runs.append(run)
    publish(Entry(run))
    // `publish` has counted one entry.
    bytes += run.encodedBytes + (run.count - 1) * Self.entryBytes
    borrowedBytes += run.encodedBytes + run.count * Self.entryBytes
  }

  @inline(__always)
  private func claim(_ length: Int) -> UnsafeMutableRawPointer {
    if let free, length <= freeBytes {
      self.free = free + length
      freeBytes -= length
      return free
    }
    return claimElsewhere(length)
  }

  @inline(never)
  private func claimElsewhere(_ length: Int) -> UnsafeMutableRawPointer {
    let chunk = pool.take()
    chunks.append(chunk)
    free = chunk + length
    freeBytes = ChunkPool.chunkBytes - length
    return chunk
  }

  @inline(__always)
  private func publish(_ entry: Entry) {
    let index = published.load(ordering: .relaxed)
    precondition(index < Self.entriesMax, "a memtable of \(index) entries was never sealed")
    let slot = index >> Self.segmentShift
    let segment: UnsafeMutablePointer<Entry>
    if let existing = segments[slot] {
      segment = existing
    } else {
      precondition(Self.segmentEntries * MemoryLayout<Entry>.stride == ChunkPool.chunkBytes)
      let chunk = pool.take()
      chunks.append(chunk)
      segment = chunk.bindMemory(to: Entry.self, capacity: Self.segmentEntries)
      segments[slot] = segment
    }
    (segment + (index & (Self.segmentEntries - 1))).initialize(to: entry)
    bytes += entry.value.bytes.count + Self.entryBytes
    published.store(index + 1, ordering: .releasing)
  }

  /// The value of a revision, or nil when the table does not have it, or has it in a run. Any thread may call it.
  ///
  /// Main revisions ascend nearly without gaps, so the index is estimated by interpolation and corrected with
  /// steps that double. With one change per revision the estimate is exact.
  func find(_ revision: ChangeRevision) -> RevisionValue? {
    let count = self.count
    guard count > 0 else { return nil }
    let firstMain = entry(at: 0).revision.main
    let lastMain = entry(at: count - 1).revision.main
    guard revision.main >= firstMain, revision.main <= lastMain else { return nil }
    let offset = Int(revision.main - firstMain)
    let span = Int(lastMain - firstMain) + 1
    var probe =
      span == count ? offset : Int(Double(offset) / Double(span) * Double(count))
    probe = min(probe, count - 1)
    let guessed = entry(at: probe)
    if guessed.revision == revision { return guessed.isRun ? nil : guessed.value }
    // All entries below `low` are lower than the revision, all from `high` on are higher.
    var low = 0
    var high = count
    var step = 1
    if guessed.revision < revision {
      low = probe + 1
      while low + step < high, entry(at: low + step).revision <= revision {
        low += step
        step *= 2
      }
      high = min(high, low + step)
    } else {
      high = probe
      while high - step > low, entry(at: high - step).revision > revision {
        high -= step
        step *= 2
      }
      low = max(low, high - step)
    }
    return search(revision, low, high)
  }

  private func search(_ revision: ChangeRevision, _ low: Int, _ high: Int) -> RevisionValue? {
    var low = low
    var high = high
    while low < high {
      let middle = (low + high) / 2
      let candidate = entry(at: middle)
      if candidate.revision == revision { return candidate.isRun ? nil : candidate.value }
      if candidate.revision < revision { low = middle + 1 } else { high = middle }
    }
    return nil
  }
}
