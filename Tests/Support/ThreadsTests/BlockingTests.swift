import Dispatch
import MartletTestSupport
import MartletThreads
import Testing

@Suite(.realTime, .tags(.timers))
struct BlockingTests {
  /// A shared pool would add one thread per second while all of its threads are blocked.
  @Test func everyCallHasItsOwnThread() async {
    let count = 200
    let begun = DispatchGroup()
    for _ in 0..<count { begun.enter() }
    let deadline = DispatchTime.now() + 120
    await withTaskGroup { group in
      for _ in 0..<count {
        group.addTask {
          await Blocking.run {
            begun.leave()
            return begun.wait(timeout: deadline) == .success
          }
        }
      }
      for await haveAllBegun in group { #expect(haveAllBegun) }
    }
  }
}
