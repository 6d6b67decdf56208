import Foundation
import MartletBase
import MartletMVCC
import MartletStorage
import Testing

/// What the content takes in the store's file: of what is live, and of its history.
struct SpaceTests {
  private static func value(_ length: Int, _ byte: Character = "x") -> String {
    String(repeating: byte, count: length)
  }

  private static func sums(_ store: Store) -> [Int] {
    [store.statistics.liveSpace, store.statistics.historySpace]
  }

  /// The estimate for each length of value is close to what the file really takes.
  @Test(arguments: [10, 100, 700, 1300, 1990, 2100, 4100, 100_000])
  func theEstimateIsWhatTheFileTakes(length: Int) throws {
    let directory = FileManager.default.temporaryDirectory
      .appendingPathComponent("martlet-space-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: directory) }
    var options = LMDBStorage.Options()
    options.encoding.compresses = false
    let path = directory.appendingPathComponent("store").path
    let base = try LMDBStorage(path: path, options: options)
    let harness = try StoreHarness(base: base)
    let empty = base.bytesOccupied
    let count = max(200, 2_000_000 / max(length, 100))
    for number in 0..<count { try harness.put("key-\(10_000 + number)", Self.value(length)) }
    try harness.flush()
    let taken = Double(base.bytesOccupied - empty)
    let estimate = Double(harness.store.statistics.liveSpace)
    // Records of about half a page are split into pieces, which leave a part of each page unused.
    let least = (1990...2100).contains(length) ? 0.8 : 0.9
    #expect((least...1.1).contains(estimate / taken), "\(estimate) for \(taken)")
  }

  @Test func overwritesAreHistoryUntilTheyAreCompacted() throws {
    let harness = try StoreHarness()
    let store = harness.store
    #expect(Self.sums(store) == [0, 0])
    try harness.put("a", Self.value(3000))
    let one = store.statistics.liveSpace
    #expect((3000...8500).contains(one))
    #expect(Self.sums(store) == [one, 0])
    for _ in 0..<9 { try harness.put("a", Self.value(3000)) }
    #expect(Self.sums(store) == [one, 9 * one])
    _ = try harness.compact(store.currentRevision.rawValue)
    #expect(Self.sums(store) == [one, 0], "at once, and not when the revisions have been removed")
    try harness.delete("a")
    #expect(store.statistics.liveSpace == 0)
    #expect(store.statistics.historySpace >= one, "the value can be read at an older revision")
    _ = try harness.compact(store.currentRevision.rawValue)
    #expect(Self.sums(store) == [0, 0])
  }

  @Test func aRestartCountsTheSame() throws {
    let harness = try StoreHarness()
    for round in 0..<40 {
      for key in 0..<20 { try harness.put("key-\(key)", Self.value(1000 + round * 10 + key)) }
    }
    try harness.delete("key-3")
    _ = try harness.compact(500)
    for key in 10..<20 { try harness.put("key-\(key)", Self.value(500)) }
    let before = Self.sums(harness.store)
    try harness.flush()
    let unfinished = try StoreHarness(disk: harness.disk)
    #expect(unfinished.store.statistics.liveSpace == before[0])
    // The ledger knows what lay at the compacted revision only to within a step.
    #expect(abs(unfinished.store.statistics.historySpace - before[1]) < 150_000)
    try harness.finishCompaction()
    try harness.flush()
    let finished = try StoreHarness(disk: harness.disk)
    #expect(finished.store.statistics.liveSpace == before[0])
    #expect(abs(finished.store.statistics.historySpace - before[1]) < 150_000)
  }

  /// A compaction at the revision that is found leaves what was asked for, and one shortly before leaves more.
  @Test func theRevisionForACompaction() throws {
    let harness = try StoreHarness()
    let store = harness.store
    for number in 0..<3000 { try harness.put("key-\(number % 10)", Self.value(1500)) }
    let live = store.statistics.liveSpace
    let all = live + store.statistics.historySpace
    #expect(store.revision(keeping: all) != nil)
    #expect(store.revision(keeping: live / 2) == nil, "not even one at the newest revision")
    for share in [0.2, 0.5, 0.9] {
      let wanted = Int(Double(all) * share)
      let revision = try #require(store.revision(keeping: wanted))
      let kept = live + Int(3001 - revision.rawValue) * live / 10
      #expect(kept <= wanted && kept > wanted - 300_000, "\(kept) of \(wanted)")
    }
    let revision = try #require(store.revision(keeping: all / 2))
    _ = try harness.compact(revision.rawValue)
    #expect(Self.sums(store).reduce(0, +) <= all / 2)
    #expect(Self.sums(store).reduce(0, +) > all / 3)
  }

  @Test func whichPrefixesTakeIt() throws {
    let harness = try StoreHarness()
    for number in 0..<50 {
      try harness.put("/registry/pods/default/\(number)", Self.value(500))
      try harness.put("/registry/events/\(number)", Self.value(1000))
      try harness.put("/registry/leases/one", Self.value(100))
    }
    for number in 0..<50 { try harness.delete("/registry/events/\(number)") }
    try harness.put("plain", "1")
    let prefixes = harness.store.spaceByPrefix()
    #expect(
      prefixes.map { String(decoding: $0.prefix, as: UTF8.self) } == [
        "/registry/events/", "/registry/pods/", "/registry/leases/", "",
      ]
    )
    #expect(prefixes[0].live == 0 && prefixes[0].history > 50_000)
    #expect(prefixes[1].live > 25_000 && prefixes[1].history == 0)
    #expect(prefixes[2].history == 49 * prefixes[2].live)
    let sum = prefixes.reduce(0) { $0 + $1.live + $1.history }
    let all = Self.sums(harness.store).reduce(0, +)
    #expect(abs(sum - all) < all / 20)
  }
}
