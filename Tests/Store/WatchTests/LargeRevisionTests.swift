import MartletBase
import MartletMVCC
import MartletProto
import MartletSimulatedDisks
import MartletStorage
import MartletWatch
import Testing

/// One revision deletes 300 keys, and is large for the small limits of these tests.
struct LargeRevisionTests {
  private static let keys: [String] = (100..<400).map { "k\($0)" }
  private static let value = String(repeating: "v", count: 100)
  private static let pieceBytes = 1000

  private let harness: WatchHarness
  private let stream: WatchStream
  /// The revision of the deletion.
  private let revision: Int64

  init() throws {
    var limits = WatchLimits()
    limits.revision.eventBytes = Self.pieceBytes
    limits.pieceBytes = Self.pieceBytes
    limits.deferredBytesMax = 1000
    harness = try WatchHarness(limits: limits)
    for key in Self.keys { try harness.put(key, Self.value) }
    harness.cleanUp()
    stream = harness.open()
    revision = harness.current + 1
  }

  private func watch(fragment: Bool = false, from: Int64 = 0, on other: WatchStream? = nil) {
    let request = Pb.WatchCreateRequest(
      key: Array("k".utf8),
      rangeEnd: Array("l".utf8),
      startRevision: from,
      prevKV: true,
      fragment: fragment
    )
    harness.create(request, on: other ?? stream)
    _ = harness.take(other ?? stream)
  }

  private var expectedEvents: [String] { Self.keys.map { "\(revision) -\($0) was \(Self.value)" } }

  /// Deletes the keys, and lets the stream take the first pieces only.
  private func deleteAndStall() throws {
    harness.setRoom(3, stream)
    try harness.delete("k", "l")
    harness.pump()
    #expect(harness.output.awaited == [stream.token])
  }

  private func readRest() {
    harness.setRoom(nil, stream)
    harness.settle()
  }

  @Test(arguments: [false, true])
  func theRevisionIsOneMessageMadeOfPieces(isSynced: Bool) throws {
    if isSynced { watch() }
    try harness.delete("k", "l")
    harness.pump()
    if !isSynced { watch(from: revision) }
    harness.settle()
    let responses = harness.take(stream)
    #expect(responses.map { $0.events.map(\.text) } == [expectedEvents])
    #expect(responses.first?.header?.revision == revision)
    #expect(harness.output.partSizes.count > 30)
    #expect(harness.output.partSizes.allSatisfy { $0 <= Self.pieceBytes })
    #expect(harness.hub.encodedEventCount < 10)
    #expect(harness.hub.counts.slowWatches == 0 && harness.hub.counts.eventsSent == 300)
  }

  @Test func fragmentsHaveTheSameHeaderAndNoLimitInTotal() throws {
    harness.output.messageBytesMax = 2 * Self.pieceBytes
    watch(fragment: true)
    try harness.delete("k", "l")
    harness.pump()
    let responses = harness.take(stream)
    #expect(responses.flatMap(\.events).map(\.text) == expectedEvents)
    #expect(responses.dropLast().allSatisfy { $0.fragment } && responses.last?.fragment == false)
    #expect(responses.allSatisfy { $0.header?.revision == revision })
    #expect(responses.allSatisfy { $0.encodedSize < Self.pieceBytes + 30 })
  }

  @Test func anOversizedMessageCancelsOnlyItsWatchAndNamesWhereToResume() throws {
    harness.output.messageBytesMax = 20_000
    watch()
    harness.create("k", "l", on: stream)
    _ = harness.take(stream)
    try harness.delete("k", "l")
    harness.pump()
    let responses = harness.take(stream)
    let cancelled = try #require(responses.first { $0.watchID == 0 })
    #expect(cancelled.canceled && cancelled.compactRevision == revision + 1)
    #expect(cancelled.cancelReason == WatchHub.oversizedReason)
    #expect(responses.filter { $0.watchID == 1 }.map(\.events.count) == [300])
    watch(from: cancelled.compactRevision)
    try harness.put("k", "new")
    harness.pump()
    #expect(harness.take(stream).map(\.events.count) == [1, 1])
  }

  @Test(arguments: [false, true])
  func otherResponsesWaitForTheEndOfTheRevision(fragment: Bool) throws {
    watch(fragment: fragment)
    try deleteAndStall()
    harness.create("x", on: stream)
    try harness.put("x", "1")
    harness.hub.requestProgress(on: stream)
    harness.pump()
    readRest()
    let responses = harness.take(stream)
    #expect(responses.dropLast(3).flatMap(\.events).map(\.text) == expectedEvents)
    #expect(
      responses.suffix(3).map(\.text) == [
        "1 rev \(revision) created", "1: \(revision + 1) x=1", "-1 rev \(revision + 1)",
      ]
    )
  }

  @Test(arguments: [false, true])
  func aWithdrawnPermissionCompletesAMessageButNotFragments(fragment: Bool) throws {
    watch(fragment: fragment)
    try deleteAndStall()
    harness.hub.cancelWatches(on: stream, reason: "denied") { _, _ in false }
    try harness.put("k", "secret")
    harness.pump()
    readRest()
    let responses = harness.take(stream)
    #expect(responses.dropLast().map(\.fragment) == (fragment ? [true, true, true] : [false]))
    #expect(responses.last?.text == "0 rev \(revision) canceled (denied)")
  }

  @Test func requestsCannotPileUpBehindAStalledRevision() throws {
    watch()
    try deleteAndStall()
    for _ in 0..<100 { harness.create("b", "a", on: stream) }
    #expect(harness.output.aborted == [stream.token: .tooManyRequests])
  }

  @Test func manyWatchesCanBeCreatedBehindAStalledRevision() throws {
    watch()
    try deleteAndStall()
    for number in 0..<1000 { harness.create("x\(number)", on: stream) }
    readRest()
    #expect(harness.take(stream).count { $0.created } == 1000)
  }

  @Test func aCompactionWaitsForTheReader() throws {
    watch()
    try deleteAndStall()
    try harness.compact(revision)
    #expect(harness.store.isCompactionBlockedByPin)
    readRest()
    #expect(harness.take(stream).flatMap(\.events).map(\.text) == expectedEvents)
    harness.cleanUp()
    #expect(harness.store.finishedCompaction.rawValue == revision)
  }

  @Test func aRevokedPinEndsTheStreamAndTheWatchCanResume() throws {
    watch()
    try deleteAndStall()
    try harness.compact(revision)
    harness.store.revokePins()
    harness.cleanUp()
    #expect(harness.store.finishedCompaction.rawValue == revision)
    readRest()
    #expect(harness.output.aborted == [stream.token: .read(.compacted)])
    let next = harness.open()
    watch(from: revision, on: next)
    harness.settle()
    let events = harness.take(next).flatMap(\.events)
    #expect(events.map(\.text) == Self.keys.map { "\(revision) -\($0)" })
  }

  @Test func aFailedReadBeforeTheFirstPieceIsRepeated() throws {
    watch()
    try harness.delete("k", "l")
    harness.hub.deliver(try #require(harness.store.takeEvents()))
    let base = try #require(harness.storage.base as? MemoryStorage)
    base.setReadFault(.readersExhausted, times: 2)
    harness.settle()
    #expect(harness.take(stream).map { $0.events.map(\.text) } == [expectedEvents])
  }

  /// Each step reads a bounded amount, so reading the whole revision for each watch would take thousands.
  @Test func watchesOfSingleKeysShareOnePassOverTheRevision() throws {
    let padding = String(repeating: "x", count: 1000)
    for key in Self.keys { try harness.put(key + padding) }
    for key in Self.keys { harness.create(key, on: stream) }
    harness.create("unaffected", on: stream)
    _ = harness.take(stream)
    try harness.delete("k", "l")
    harness.hub.markGap()
    var stepCount = 0
    while harness.step() { stepCount += 1 }
    let events = harness.take(stream).flatMap(\.events).map(\.text)
    #expect(events.sorted() == Self.keys.map { "\(harness.current) -\($0)" })
    #expect(stepCount < 3 * Self.keys.count)
    #expect(harness.hub.counts.slowWatches == 0)
  }

  /// Unlike a range deletion, a transaction of puts never pauses.
  @Test func noBlockHoldsAllEventsOfAHugeTransaction() throws {
    let value = String(repeating: "v", count: 1 << 20)
    try harness.txn((0..<20).map { .put("big\($0)", value) })
    #expect(try #require(harness.store.takeEvents()).count == 0)
  }
}
