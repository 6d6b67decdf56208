import MartletRPC
import Testing

struct StallPolicyTests {
  private let start = ContinuousClock.now
  private var policy = StallPolicy(interval: .milliseconds(500))

  /// The times, in milliseconds, at which it dials while no member serves.
  private func dials(during milliseconds: Int) -> [Int] {
    var policy = policy
    return stride(from: 0, to: milliseconds, by: 50).filter {
      let step = policy.checked(isStalled: true, at: start + .milliseconds($0))
      #expect(step != .leave)
      return step != .compare(dialTimeout: nil)
    }
  }

  @Test func aShortElectionCausesNoHandshake() { #expect(dials(during: 350) == []) }

  @Test func clientsSpreadTheirHandshakes() {
    let clients = (0..<50).map { _ in dials(during: 60_000) }
    #expect(clients.allSatisfy { $0[7] <= 2300 && (15...27).contains($0.count) })
    #expect(Set(clients.map { $0[11] }).count > 10)
  }

  @Test(arguments: [true, false])
  func aMemberIsLeftOnlyIfItFailsAfterAnotherHasPassed(failsAgain: Bool) {
    var policy = policy
    _ = policy.checked(isStalled: true, at: start)
    policy.foundAlternative()
    let steps = [failsAgain, true].map { policy.checked(isStalled: $0, at: start) }
    #expect(steps == [failsAgain ? .leave : .stay, .compare(dialTimeout: nil)])
  }

  @Test func anUncertainWriteIsNeverRepeated() {
    #expect(!RPCCode.allCases.contains { CallRecovery($0).repeats(.uncertainWrite) })
  }
}
