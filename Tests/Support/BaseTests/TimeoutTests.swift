import MartletBase
import Testing

struct TimeoutTests {
  struct Failure: Error {}

  @Test func aResultDoesNotWaitForTheTimeout() async {
    #expect(await withTimeout(.seconds(100_000)) { 7 } == 7)
    await #expect(throws: Failure.self) {
      try await withTimeout(.seconds(100_000)) { () throws(Failure) -> Int in throw Failure() }
    }
  }

  @Test func theTimeoutCancelsTheBodyAndKeepsItsResult() async {
    let never = OneShot<String>()
    let skip: @Sendable (Duration) async -> Void = { _ in }
    let result = await withTimeout(.seconds(1), sleep: skip) {
      await never.wait(ifCancelled: "late")
    }
    #expect(result == "late")
    #expect(!never.offer("too late"))
  }

  @Test func theCallersCancellationReachesTheBody() async {
    let task = Task {
      await withTimeout(.seconds(100_000)) { await OneShot<Bool>().wait(ifCancelled: true) }
    }
    task.cancel()
    #expect(await task.value)
  }
}
