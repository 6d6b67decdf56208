import Glibc
import MartletBase

/// Copies a batch of scattered records out of the file, one level of the tree at a time, so that the disk serves them together.
///
/// It reads each page once, with `pread`, which costs a fraction of a page fault in the map. It trusts no page: a record may be
/// missing from the result or fail its verification, and must then be read through LMDB.
struct RecordFetcher {
  /// A page that holds some of the revisions, or leads to them.
  private struct Step {
    let offset: Int
    /// See `FetchedRecords.Entry.leaf`.
    let position: Int
    var revisions: Range<Int>
  }

  /// A value with pages of its own, and its place in the result if it is copied.
  private struct Overflow {
    let pages: Range<Int>
    let target: Range<Int>?
  }

  let records = FetchedRecords()
  /// Whether a page was not in the page cache.
  private(set) var hasMissed = false
  private let revisions: ArraySlice<ChangeRevision>
  private let environment: LMDBEnvironment
  private let descriptor: Int32
  private var overflows: [Overflow] = []
  private var overflowBytesLeft: Int

  /// Fetches `revisions`, which must ascend, from the tree whose root lies at the offset `root`. Waits for the disk.
  init(
    _ revisions: ArraySlice<ChangeRevision>,
    under root: Int,
    in environment: LMDBEnvironment,
    includesOverflows: Bool
  ) {
    self.revisions = revisions
    self.environment = environment
    descriptor = environment.descriptor
    overflowBytesLeft = includesOverflows ? environment.memory.fetchedRecordBytesMax : 0
    records.entries.reserveCapacity(revisions.count)
    var steps = [Step(offset: root, position: 0, revisions: revisions.indices)]
    for _ in 0..<LMDBPage.levelsMax where !steps.isEmpty {
      // The pieces of a record span at most three leaves.
      steps = visit(steps.prefix(3 * revisions.count))
    }
    copyOverflows()
  }

  /// Returns the steps of the next level.
  private mutating func visit(_ steps: ArraySlice<Step>) -> [Step] {
    let buffer = UnsafeMutableRawBufferPointer.allocate(
      byteCount: environment.pageBytes,
      alignment: 64
    )
    defer { buffer.deallocate() }
    var next: [Step] = []
    var isRequested: Bool = false
    for (index, step) in steps.enumerated() {
      let isRead = read(buffer, at: step.offset, &isRequested) {
        steps[index...].map { $0.offset..<$0.offset + buffer.count }
      }
      guard isRead, let page = LMDBPage(UnsafeRawBufferPointer(buffer)) else { continue }
      for number in step.revisions {
        guard page.isBranch else {
          copyPieces(of: revisions[number], from: page, at: step.position)
          continue
        }
        for child in page.children(holding: revisions[number]) {
          let position = step.offset + child
          let first =
            next.last?.position == position ? next.removeLast().revisions.lowerBound : number
          next.append(
            Step(
              offset: page.child(child),
              position: position,
              revisions: min(first, number)..<number + 1
            )
          )
        }
      }
    }
    return next
  }

  private mutating func copyPieces(
    of revision: ChangeRevision,
    from leaf: LMDBPage,
    at position: Int
  ) {
    for node in leaf.nodes(of: revision)
    where records.bytes.count < environment.memory.fetchedRecordBytesMax {
      let start = records.bytes.count
      if records.entries.last?.revision != revision {
        records.entries.append(.init(revision: revision, range: start..<start, leaf: position))
      }
      if let data = leaf[node].data {
        records.bytes.append(data)
      } else if let pages = leaf.overflow(node), overflowBytesLeft > 0 {
        addOverflow(pages, dataBytes: leaf[node].dataBytes)
      }
      let last = records.entries.count - 1
      records.entries[last].range = records.entries[last].range.lowerBound..<records.bytes.count
    }
  }

  private mutating func addOverflow(_ pages: Range<Int>, dataBytes: Int) {
    overflowBytesLeft -= pages.count
    guard dataBytes <= RecordCache.smallBytesMax else {
      return overflows.append(
        Overflow(pages: pages.prefix(environment.memory.fetchedRecordBytesMax), target: nil)
      )
    }
    let start = records.bytes.count
    records.bytes.reserve(dataBytes).initializeMemory(
      as: UInt8.self,
      repeating: 0,
      count: dataBytes
    )
    records.bytes.advance(by: dataBytes)
    overflows.append(Overflow(pages: pages, target: start..<start + dataBytes))
  }

  private mutating func copyOverflows() {
    let overflows = overflows
    let all = UnsafeMutableRawBufferPointer(mutating: records.bytes.bytes)
    var isRequested = overflows.contains { $0.target == nil }
    if isRequested { environment.pageCache.prefetch(descriptor, overflows.map(\.pages)) }
    for (index, overflow) in overflows.enumerated() {
      guard let target = overflow.target else { continue }
      let offset = overflow.pages.lowerBound + LMDBPage.Header.byteCount
      _ = read(UnsafeMutableRawBufferPointer(rebasing: all[target]), at: offset, &isRequested) {
        overflows[index...].map(\.pages)
      }
    }
  }

  /// Fills a buffer. At the first miss, it requests the `remaining` parts of the level together.
  private mutating func read(
    _ buffer: UnsafeMutableRawBufferPointer,
    at offset: Int,
    _ isRequested: inout Bool,
    remaining: () -> [Range<Int>]
  ) -> Bool {
    if !isRequested {
      let status = environment.pageCache.readCached(descriptor, buffer, offset)
      if status == 0 { return true }
      isRequested = true
      if status == EAGAIN { hasMissed = true }
      environment.pageCache.prefetch(descriptor, remaining())
    }
    return pread(descriptor, buffer.baseAddress, buffer.count, offset) == buffer.count
  }
}
