import MartletBase
import MartletMember
import Testing

struct BufferRestartPolicyTests {
  private static let second: UInt64 = 1_000_000_000

  /// The limit was 1 GiB at the start, and changes to each of `mebibytes` at second 100.
  private func policy(limits mebibytes: Int...) -> BufferRestartPolicy {
    var policy = BufferRestartPolicy(firstPlan: MemoryPlan(limitBytes: 1 << 30))
    for limit in mebibytes {
      policy.follow(MemoryPlan(limitBytes: limit << 20), now: 100 * Self.second)
    }
    return policy
  }

  /// The second in which each of three voters would restart; nil if it keeps waiting.
  private func restarts(
    _ policy: BufferRestartPolicy,
    usedMebibytes: Int,
    connectedSince second: UInt64? = 0
  ) -> [UInt64?] {
    let since: UInt64? = second.map { $0 * Self.second }
    let seconds: Range<UInt64> = 100..<300
    return (0..<3).map { (rank: Int) -> UInt64? in
      let turn = BufferRestartPolicy.Turn(rank: rank, connectedSince: since)
      return seconds.first {
        policy.isDue(usedBytes: usedMebibytes << 20, turn, now: $0 * Self.second)
      }
    }
  }

  @Test(arguments: [20, 500])
  func votersWithEnoughFreeMemoryRestartInTurn(usedMebibytes: Int) {
    #expect(restarts(policy(limits: 768), usedMebibytes: usedMebibytes) == [100, 110, 120])
  }

  @Test func noVoterRestartsUntilAllOthersAreBack() {
    let fallen: BufferRestartPolicy = policy(limits: 768)
    #expect(restarts(fallen, usedMebibytes: 20, connectedSince: nil) == [nil, nil, nil])
    #expect(restarts(fallen, usedMebibytes: 20, connectedSince: 150) == [150, 160, 170])
  }

  @Test(arguments: [(768, 700), (128, 70), (128, 200)])
  func aMemberThatIsShortOfMemoryDoesNotWait(limit: Int, used: Int) {
    let times = restarts(policy(limits: limit), usedMebibytes: used, connectedSince: nil)
    #expect(times == [100, 100, 100])
  }

  @Test func aLimitThatRisesAgainCancelsTheRestart() {
    #expect(restarts(policy(limits: 256, 1024), usedMebibytes: 1000) == [nil, nil, nil])
  }
}
