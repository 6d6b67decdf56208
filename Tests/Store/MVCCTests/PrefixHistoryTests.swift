import MartletBase
import MartletMVCC
import MartletProto
import MartletStorage
import Testing

struct PrefixHistoryTests {
  private static let prefixes: [String] = ["a/", "a/x/", "b/"]
  private static let keys: [String] = ["a/1", "a/x/1", "a/x/2", "a0", "b/1", "c"]
  /// The ledgers have a mark about every 64 KiB, so a compaction is accounted for within that much for each of them.
  private static let toleranceBytes: Int = 4 * (100 << 10)

  /// After random changes and compactions, the sums equal those of a store that is opened when the removal has finished.
  @Test(arguments: 0..<8 as Range<UInt64>)
  func theSumsFollowTheContent(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    let harness = try StoreHarness()
    let store: Store = harness.store
    var table = LimitTable()
    for prefix in Self.prefixes { _ = table.set(.init(name: Array(prefix.utf8), bytes: 1 << 30)) }
    store.withApplyBatch { store.setLimits(table) }
    for step in 1...600 {
      let key: String = try #require(Self.keys.randomElement(using: &random))
      if step.isMultiple(of: 7) {
        try harness.delete(key)
      } else {
        try harness.put(key, String(repeating: "v", count: .random(in: 1...30_000, using: &random)))
      }
      guard step.isMultiple(of: 40) else { continue }
      let revision = Int64.random(in: 1...store.currentRevision.rawValue, using: &random)
      let prefix = Array(try #require(Self.prefixes.randomElement(using: &random)).utf8)
      store.withApplyBatch {
        store.compactRange(key: prefix, end: RangeEnd.ofPrefix(prefix), at: Revision(revision))
      }
      if step == 320 { try harness.compact(revision / 2 + 1) }
    }
    try harness.finishCompaction()
    let job = try #require(store.seal(metadata: [(LimitTable.metadataKey, table.encoded())]))
    try job.run()
    store.finish(job)
    let opened: Store = try StoreHarness(disk: harness.disk).store
    func sums(_ store: Store) -> [Int] {
      store.prefixUses().map(\.historyBytes) + [store.statistics.historySpace]
    }
    #expect(sums(opened).last ?? 0 > 2 * Self.toleranceBytes)
    #expect(
      zip(sums(store), sums(opened)).allSatisfy { abs($0 - $1) < Self.toleranceBytes },
      "\(sums(store)), but \(sums(opened)) when opened"
    )
  }
}
