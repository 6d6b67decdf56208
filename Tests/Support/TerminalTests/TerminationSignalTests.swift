import Glibc
import MartletTerminal
import MartletTestSupport
import Testing

@Suite(.tags(.threads))
struct TerminationSignalTests {
  @Test func aSignalThatArrivesAtOnceIsHandled() async {
    await #expect(processExitsWith: .exitCode(7)) {
      TerminationSignals.handle { _ in _exit(7) }
      kill(getpid(), SIGTERM)
      try await Task.sleep(for: .seconds(60))
    }
  }
}
