/// An error that may be the rejection of a request by a rate limit.
package protocol RateLimitError: Error {
  /// Whether the request had no effect, and would be admitted after a pause.
  var isRateLimitExceeded: Bool { get }
}

/// Keeps independent requests in flight, so that they share round trips and syncs.
package enum Concurrency {
  /// Below the number of calls that a member forwards to its leader at once.
  package static let inFlightDefault: Int = 128

  /// The pause before a request that a rate limit has rejected is repeated.
  ///
  /// It does not grow, because the request competes with the user's others and may hold up a lock's queue. The member slows
  /// down rejections if there are many.
  package static var ratePause: Duration { .milliseconds(Int.random(in: 50...150)) }

  /// Calls `work` for up to `atOnce` items at a time, and returns the results in the order of the items.
  ///
  /// After the first error, no further item is started, and the running ones are cancelled and awaited. Any of them may have had its effect.
  ///
  /// An item that a rate limit rejects (`RateLimitError`) is repeated, and fewer items then run at a time. So `work` should
  /// make one request. If it makes more, it must repeat the later ones itself, or it may never complete under a low limit.
  package static func map<Item: Sendable, Value: Sendable, Failure: Error>(
    _ items: [Item],
    atOnce: Int = inFlightDefault,
    _ work: @escaping @Sendable (Item) async throws(Failure) -> Value
  ) async throws(Failure) -> [Value] {
    typealias Outcome = (index: Int, result: Result<Value, Failure>)
    let result: Result<[Value], Failure> = await withTaskGroup(of: Outcome.self) { group in
      var values = [Value?](repeating: nil, count: items.count)
      var window = RequestWindow(itemCount: items.count, inFlightMax: atOnce)
      while true {
        while let (index, isRepetition) = window.start() {
          group.addTask {
            if isRepetition { try? await Task.sleep(for: ratePause) }
            return (index, await attempt(items[index], work))
          }
        }
        guard let outcome: Outcome = await group.next() else {
          return .success(values.compactMap { $0 })
        }
        switch outcome.result {
        case .success(let value):
          values[outcome.index] = .some(value)
          window.completed()
        case .failure(let error) where isOverRate(error) && !Task.isCancelled:
          window.rejected(outcome.index)
        case .failure(let error):
          group.cancelAll()
          return .failure(error)
        }
      }
    }
    return try result.get()
  }

  private static func attempt<Item, Value, Failure: Error>(
    _ item: Item,
    _ work: (Item) async throws(Failure) -> Value
  ) async -> Result<Value, Failure> {
    do throws(Failure) {
      return .success(try await work(item))
    } catch {
      return .failure(error)
    }
  }

  private static func isOverRate(_ error: any Error) -> Bool {
    (error as? any RateLimitError)?.isRateLimitExceeded == true
  }
}

/// Decides which items of `Concurrency.map` run. Each rejection halves their number, and each success raises it by one.
private struct RequestWindow {
  private let inFlightMax: Int
  private var size: Int
  private var inFlightCount: Int = 0
  private var unstarted: Range<Int>
  private var repetitions: [Int] = []

  init(itemCount: Int, inFlightMax: Int) {
    self.inFlightMax = max(1, min(inFlightMax, itemCount))
    size = self.inFlightMax
    unstarted = 0..<itemCount
  }

  /// The next item, if one may start now.
  mutating func start() -> (index: Int, isRepetition: Bool)? {
    guard inFlightCount < size else { return nil }
    let repeated: Int? = repetitions.popLast()
    guard let index = repeated ?? unstarted.popFirst() else { return nil }
    inFlightCount += 1
    return (index, repeated != nil)
  }

  mutating func completed() {
    inFlightCount -= 1
    size = min(size + 1, inFlightMax)
  }

  mutating func rejected(_ index: Int) {
    inFlightCount -= 1
    size = max(1, size / 2)
    repetitions.append(index)
  }
}
