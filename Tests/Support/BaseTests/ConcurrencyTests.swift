import MartletBase
import Synchronization
import Testing

struct ConcurrencyTests {
  private struct Failure: RateLimitError, Equatable {
    var isRateLimitExceeded: Bool
  }

  private final class Counter: Sendable {
    private let value = Atomic<Int>(0)

    var count: Int { value.load(ordering: .relaxed) }

    @discardableResult
    func add(_ amount: Int = 1) -> Int { value.add(amount, ordering: .relaxed).newValue }
  }

  @Test func resultsKeepTheOrderOfTheItems() async {
    let gates: [OneShot<Void>] = (0..<10).map { _ in OneShot() }
    gates[9].give()
    let results: [Int?] = await Concurrency.map(Array(0..<10)) { item in
      await gates[item].wait()
      if item > 0 { gates[item - 1].give() }
      return item == 5 ? nil : item
    }
    #expect(results == [0, 1, 2, 3, 4, nil, 6, 7, 8, 9])
    #expect(await Concurrency.map([Int]()) { $0 }.isEmpty)
  }

  @Test func theItemsInFlightAreBounded() async {
    let running = Counter()
    let counts: [Int] = await Concurrency.map(Array(0..<200), atOnce: 3) { _ in
      let count: Int = running.add()
      await Task.yield()
      running.add(-1)
      return count
    }
    #expect(counts.count == 200 && counts.allSatisfy { $0 <= 3 })
  }

  @Test func anErrorCancelsTheRunningItemsAndStartsNoOthers() async {
    let cancelled = Counter()
    await #expect(throws: Failure(isRateLimitExceeded: false)) {
      try await Concurrency.map(Array(0..<100), atOnce: 4) { item in
        if item == 2 { throw Failure(isRateLimitExceeded: false) }
        if (try? await Task.sleep(for: .seconds(600))) == nil { cancelled.add() }
      }
    }
    #expect(cancelled.count == 3)
  }

  @Test func rejectedItemsAreRepeatedUntilEachSucceedsOnce() async throws {
    let attempts = Counter()
    let results: [Int] = try await Concurrency.map(Array(0..<8)) { item in
      guard attempts.add() > 10 else { throw Failure(isRateLimitExceeded: true) }
      return item
    }
    #expect(results == Array(0..<8))
    #expect(attempts.count == 18)
  }

  @Test func cancellationEndsTheRepetitions() async {
    let isRejected = OneShot<Void>()
    let task = Task {
      try await Concurrency.map([1, 2, 3]) { _ -> Int in
        isRejected.give()
        throw Failure(isRateLimitExceeded: true)
      }
    }
    await isRejected.wait()
    task.cancel()
    await #expect(throws: Failure(isRateLimitExceeded: true)) { try await task.value }
  }
}
