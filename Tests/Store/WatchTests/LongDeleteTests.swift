import MartletMVCC
import MartletProto
import MartletWatch
import Testing

struct LongDeleteTests {
  /// The delete has begun without noting events, because there was no watch.
  @Test func aFirstWatchDuringADeleteGetsAllItsEvents() throws {
    let harness = try WatchHarness()
    let count = 3 * Store.stepsPerPause
    for number in 0..<count { try harness.put("k\(number)") }
    var first: WatchStream?
    harness.store.whilePaused = { [unowned harness] in
      guard first == nil else { return }
      let stream = harness.open()
      harness.create("k", "l", on: stream)
      first = stream
    }
    try harness.delete("k", "l")
    let stream = try #require(first)
    harness.pump()
    #expect(harness.take(stream).flatMap(\.events).count { $0.type == .delete } == count)
    try harness.put("k")
    harness.pump()
    #expect(harness.take(stream).flatMap(\.events).map(\.text) == ["\(harness.current) k="])
  }

  @Test func eventsThatExceedABlockAreReadFromTheStore() throws {
    let harness = try WatchHarness()
    let padding = String(repeating: "x", count: 20_000)
    for number in 0..<3 * Store.stepsPerPause { try harness.put("k\(number)" + padding) }
    try harness.put("kz")
    let stream = harness.open()
    harness.create("kz", on: stream)
    try harness.delete("k", "l")
    let block = try #require(harness.store.takeEvents())
    #expect(block.count == 0)
    harness.hub.deliver(block)
    harness.settle()
    #expect(harness.take(stream).flatMap(\.events).map(\.text) == ["\(harness.current) -kz"])
  }
}
