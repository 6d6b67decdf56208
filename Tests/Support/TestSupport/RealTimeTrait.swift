package import Testing

/// For suites with sockets, timers or deadlines, which fail if their tasks wait long for a thread.
///
/// Swift Testing starts all tests at once on one thread per core, and a synchronous test keeps its thread until
/// it ends. Tests with this trait therefore begin when a thread is idle, and then run a few at a time.
package struct RealTimeTrait: SuiteTrait, TestTrait, TestScoping {
  private static let concurrencyMax = 4
  // A time limit includes the wait of a case, but not that of its test. With both bounded, the former is short.
  private static let tests = Slots(count: concurrencyMax)
  private static let cases = Slots(count: concurrencyMax)

  /// Ends when many consecutive timers have fired on time.
  private static let idleThread = Task.detached {
    var punctual = 0
    while punctual < 20 {
      let slept = try await ContinuousClock().measure {
        try await Task.sleep(for: .milliseconds(10))
      }
      punctual = slept < .milliseconds(100) ? punctual + 1 : 0
    }
  }

  package var isRecursive: Bool { true }

  package func scopeProvider(for test: Test, testCase: Test.Case?) -> Self? {
    test.isSuite ? nil : self
  }

  package func provideScope(
    for test: Test,
    testCase: Test.Case?,
    performing function: @Sendable () async throws -> Void
  ) async throws {
    guard testCase == nil else { return try await Self.cases.withSlot(function) }
    try await Self.idleThread.value
    try await Self.tests.withSlot {
      let start = ContinuousClock.now
      // For Tests/run: the duration that Swift Testing reports includes the wait.
      defer { print("ran for \(start.duration(to: .now) / .seconds(1)) s: \(test.id)") }
      try await function()
    }
  }
}

extension Trait where Self == RealTimeTrait {
  package static var realTime: Self { RealTimeTrait() }
}

/// A semaphore for tasks.
private actor Slots {
  private var freeCount: Int
  private var waiting: [CheckedContinuation<Void, Never>] = []

  init(count: Int) { freeCount = count }

  func withSlot(_ body: @Sendable () async throws -> Void) async rethrows {
    if freeCount > 0 {
      freeCount -= 1
    } else {
      await withCheckedContinuation { waiting.append($0) }
    }
    defer {
      if waiting.isEmpty { freeCount += 1 } else { waiting.removeFirst().resume() }
    }
    try await body()
  }
}
