import MartletMVCC
import MartletWatch
import Testing

/// Which blocks wake the thread of a hub.
@Suite struct EventQueueTests {
  private let queue = EventQueue(seed: 1)
  private let harness: WatchHarness
  private let stream: WatchStream

  init() throws {
    harness = try WatchHarness(queue: queue)
    stream = harness.open()
  }

  /// Returns whether the put's block wakes the hub.
  private func put(_ key: String, _ value: String = "1") throws -> Bool {
    try harness.put(key, value)
    return queue.append(try #require(harness.store.takeEvents()))
  }

  private func deliver(_ items: [EventQueue.Item]) {
    for item in items {
      switch item {
      case .block(let block): harness.hub.deliver(block)
      case .gap: harness.hub.markGap()
      }
    }
  }

  @Test func onlyWatchedKeysWakeTheHub() throws {
    harness.create("b", "d", on: stream)
    harness.create("x", on: stream)
    _ = harness.take(stream)
    #expect(try [put("a"), put("d"), put("xx")] == [false, false, false])
    #expect(queue.dueEventCount == 0)
    #expect(try put("c"))
    // One wake-up serves all blocks until the hub takes them.
    #expect(try !put("x"))
    #expect(queue.dueEventCount == 5)
    #expect(queue.takeDeferred().isEmpty)
    deliver(queue.takeAll())
    #expect(harness.texts(stream) == ["0: 5 c=1", "1: 6 x=1"])
    #expect(harness.hub.counts.slowWatches == 0)
    #expect(try put("x"))
  }

  @Test func anyEventOfABlockCounts() throws {
    harness.create("b", on: stream)
    try harness.txn([.put("a"), .put("b"), .put("c")])
    #expect(queue.append(try #require(harness.store.takeEvents())))
  }

  @Test func aSpanCountsUntilItsLastWatchEnds() throws {
    harness.create("a", on: stream)
    harness.create("a", on: stream)
    harness.hub.cancel(0, on: stream)
    #expect(try put("a"))
    deliver(queue.takeAll())
    harness.hub.cancel(1, on: stream)
    #expect(try !put("a"))
  }

  @Test func aNewWatchGetsDeferredEvents() throws {
    #expect(try !put("a"))
    harness.create("a", from: 2, on: stream)
    deliver(queue.takeDeferred())
    #expect(harness.texts(stream) == ["0 rev 2 created", "0: 2 a=1"])
  }

  @Test func aProgressRequestWaitsForNoWatchedKey() throws {
    try harness.put("a")
    harness.hub.requestProgress(on: stream)
    #expect(queue.append(try #require(harness.store.takeEvents())))
    deliver(queue.takeAll())
    #expect(harness.texts(stream) == ["-1 rev 2"])
    #expect(try !put("a"))
  }

  @Test func deferredBlocksAreBounded() throws {
    for _ in 0..<EventQueue.deferredEventsMax { #expect(try !put("a")) }
    #expect(try put("a"))
    deliver(queue.takeAll())
    #expect(try put("a", String(repeating: "v", count: EventQueue.deferredBytesMax)))
  }

  @Test func aSpanThatIsNotCopiedMakesEveryKeyCount() throws {
    harness.create(String(repeating: "k", count: EventQueue.indexBytesMax), on: stream)
    #expect(try put("a"))
    deliver(queue.takeAll())
    harness.hub.cancel(0, on: stream)
    #expect(try !put("a"))
  }

  @Test func aGapFollowsTheDeferredBlocks() throws {
    harness.create("b", on: stream)
    _ = harness.take(stream)
    #expect(try !put("a"))
    try harness.put("b", "1")
    #expect([queue.appendGap(), queue.appendGap()] == [true, false])
    let items = queue.takeAll()
    #expect(items.count == 2)
    deliver(items)
    harness.settle()
    #expect(harness.texts(stream) == ["0: 3 b=1"])
  }
}
