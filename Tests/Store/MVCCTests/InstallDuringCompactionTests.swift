import Foundation
import MartletBase
import MartletMVCC
import MartletProto
import MartletSimulatedDisks
import MartletStorage
import MartletTestSupport
import Testing

/// A snapshot with an unfinished compaction is installed after each number of steps of the member's own compaction.
@Suite(.tags(.threads))
struct InstallDuringCompactionTests {
  @Test(arguments: 0..<8) func theCompactionBeginsAgain(steps: Int) throws {
    let (harness, content) = try compacting(steps: steps)
    try harness.store.install(content, from: "copy") {}
    try expectCompacted(harness)
  }

  /// The step waits for a batch, and the installation usually gets the lock before it. Both orders must work.
  @Test(arguments: 0..<8) func anOvertakenStepChangesNothing(steps: Int) throws {
    for _ in 0..<5 {
      let (harness, content) = try compacting(steps: steps)
      let store: Store = harness.store
      let finished = DispatchSemaphore(value: 0)
      store.withApplyBatch {
        Thread.detachNewThread {
          #expect(throws: Never.self) { try store.compactionStep(limit: 1) }
          finished.signal()
        }
        usleep(2000)
      }
      try store.install(content, from: "copy") {}
      finished.wait()
      try expectCompacted(harness)
    }
  }

  /// While `hidden` runs, the store has the new generation, but the revisions of the replaced state.
  @Test func aStepDuringTheInstallDoesNotCompactToTheReplacedRevision() throws {
    let harness = try StoreHarness()
    let store: Store = harness.store
    for value in ["1", "2", "3"] { try harness.put("a", value) }
    try harness.flush()
    harness.disk.setContent(harness.disk.content(at: "db"), at: "copy")
    let copy = MemoryStorage(disk: harness.disk, path: "copy")
    try harness.compact(4)
    let started = DispatchSemaphore(value: 0)
    let finished = DispatchSemaphore(value: 0)
    try store.install(StoreContent(reading: copy, leases: nil), from: "copy") {
      Thread.detachNewThread {
        started.signal()
        #expect(throws: Never.self) { try store.compactionStep(limit: 1) }
        finished.signal()
      }
      started.wait()
      usleep(20_000)
    }
    finished.wait()
    try harness.finishCompaction()
    #expect(store.finishedCompaction == Revision(-1))
    #expect(try harness.range("a", revision: 2).kvs.map(\.value) == [Array("1".utf8)])
  }

  /// Also returns the content of the file `copy`, which is from before the first step.
  private func compacting(steps: Int) throws -> (StoreHarness, StoreContent) {
    let harness = try StoreHarness()
    for key in ["a", "a", "b", "b"] { try harness.put(key, "1") }
    try harness.compact(5)
    try harness.flush()
    harness.disk.setContent(harness.disk.content(at: "db"), at: "copy")
    for _ in 0..<steps {
      _ = try harness.store.compactionStep(limit: 1)
      try harness.flush()
    }
    let copy = MemoryStorage(disk: harness.disk, path: "copy")
    return (harness, try StoreContent(reading: copy, leases: nil))
  }

  private func expectCompacted(_ harness: StoreHarness) throws {
    try harness.finishCompaction()
    var stored: [Int64] = []
    try MemoryStorage(disk: harness.disk).scanAll { revision, _, _ in
      stored.append(revision.main)
      return true
    }
    #expect(stored == [3, 5])
    // A pair that only the file has would outlive its key's tombstone.
    try harness.delete("a")
    try harness.put("b", "2")
    try harness.compact(7)
    try harness.finishCompaction()
    let restarted = try StoreHarness(disk: harness.disk)
    #expect(try restarted.range("a").count == 0)
  }
}
