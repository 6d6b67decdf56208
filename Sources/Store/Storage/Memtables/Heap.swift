import CMartletSupport
import Glibc
package import MartletBase
import MartletFiles

/// How much freed memory malloc keeps for reuse.
///
/// Each large value passes through several buffers of its size. With glibc's default thresholds, their memory goes back to
/// the system when they are freed, and the page faults for the next value cost more than copying it.
package enum Heap {
  /// Allocations of this size get a mapping of their own, which is unmapped when they are freed.
  private static let mappedBytesMin: Int32 = 16 << 20
  /// glibc's own ratio, which it applies to the whole machine instead of a container.
  private static let heapsPerProcessor = 8
  /// Stays open, because the memory must also be measured when clients have used all descriptors.
  private static let statistics = try? OpenFile(reading: "/proc/self/statm")

  /// The resident memory of the process that no file backs; 0 if `/proc` does not tell.
  package static var anonymousBytes: Int {
    let text = (try? statistics?.read(bytesMax: 256, at: 0)) ?? []
    return anonymousPages(inStatistics: text) * sysconf(Int32(_SC_PAGESIZE))
  }

  package static func anonymousPages(inStatistics text: [UInt8]) -> Int {
    // The numbers begin with the total, the resident and the file-backed pages.
    let pages = String(decoding: text, as: UTF8.self).split(separator: " ").compactMap { Int($0) }
    // gVisor reports no file-backed pages, so the mapped store would count.
    return pages.count < 3 || pages[2] == 0 ? 0 : pages[1] - pages[2]
  }

  /// Sets the thresholds for the whole process, unless its environment does. The first call also fixes the number of heaps.
  package static func keepFreedMemory(_ memory: MemoryPlan) {
    martlet_set_heap_thresholds(mappedBytesMin, Int32(memory.keptHeapBytesMax))
    let count = min(heapsPerProcessor * memory.processorCount, AddressSpace.heapsMax ?? .max)
    martlet_anchor_heaps(Int32(clamping: count))
  }

  /// With transparent huge pages, each stack and heap takes memory in steps of 2 MiB, and the kernel fills the gaps that `shrink` has
  /// returned. No share of the `MemoryPlan` covers that.
  package static func disableHugePages() {
    martlet_disable_huge_pages()
  }

  /// Like `trim`, and also returns the memory that is kept for reuse.
  package static func shrink() {
    martlet_shrink_heaps()
  }

  /// Returns the free memory between allocations to the system. Call it on a background thread, and rarely: it holds the
  /// lock of each heap in turn.
  static func trim() {
    martlet_trim_heaps()
  }
}

/// Detects the end of a large backlog of memtables or log entries, or of a key index. malloc would keep that memory for as long as any later allocation lives.
package struct HeapTrimPolicy: Sendable {
  private let backlogBytesMin: Int

  /// The largest backlog since the last trim.
  private var peakBytes = 0

  package init(memory: MemoryPlan) {
    backlogBytesMin = memory.trimmedBacklogBytesMin
  }

  /// Notes that memory other than memtables was freed.
  package mutating func noteFreed(bytes: Int) {
    peakBytes = max(peakBytes, bytes)
  }

  /// Notes a finished flush and the size of the remaining memtables. Returns whether the heap is to be trimmed.
  package mutating func noteFlush(bytes: Int, remainingBytes: Int) -> Bool {
    peakBytes = max(peakBytes, bytes + remainingBytes)
    guard peakBytes >= backlogBytesMin, remainingBytes <= peakBytes / 8 else { return false }
    peakBytes = 0
    return true
  }
}
