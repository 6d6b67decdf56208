import Glibc
import MartletInjection
import MartletSimulation
import MartletTestSupport
import Testing

/// Clusters keep their guarantees under faults. A failure prints its seed, which MARTLET_SIM_SEED
/// runs alone. With MARTLET_SIM_SECONDS, further seeds are tried for that long.
@Suite(.serialized, .tags(.cluster))
struct SimulationTests {
  private static let seedsMin = isAtFullSpeed ? 30 : 2

  private static func setting(_ name: String) -> String? {
    getenv(name).map { String(cString: $0) }
  }

  private static var now: Double {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
  }

  static func run(_ seed: UInt64, broken: InjectedBug? = nil) throws -> Simulation {
    let simulation = try Simulation(seed: seed, broken: broken)
    do {
      try simulation.run()
    } catch {
      if broken == nil {
        print("seed \(seed): \(error)\n" + simulation.trace.lines.joined(separator: "\n"))
      }
      throw error
    }
    return simulation
  }

  @Test func clustersKeepTheirPromisesUnderFaults() throws {
    if let seed = Self.setting("MARTLET_SIM_SEED").flatMap({ UInt64($0) }) {
      _ = try Self.run(seed)
      return
    }
    let seconds = Self.setting("MARTLET_SIM_SECONDS").flatMap(Double.init) ?? 0
    // A new seed could find an old fault, and the change under test would appear to be the cause.
    let isNew = Self.setting("MARTLET_LONG") == "1" || Self.setting("MARTLET_SEED") == "random"
    let first = isNew ? UInt64.random(in: 0..<1 << 40) : 1000
    print("simulation: from seed \(first)")
    let end = Self.now + seconds
    var runs = 0
    var totals = Simulation.Counts()
    repeat {
      totals.add(try Self.run(first + UInt64(runs)).counts)
      runs += 1
    } while runs < Self.seedsMin || Self.now < end
    print("simulation: \(runs) runs, \(totals)")
    // A simulation in which nothing happens would prove nothing.
    #expect(totals[.answers] > runs * 20)
  }

  /// The same seed gives the same run down to the last event, also with membership changes and
  /// snapshots.
  @Test(.optimizedBuild) func aSeedDecidesEverything() throws {
    for seed in Self.replayedSeeds {
      let runs = try (0..<2).map { _ in try Self.run(seed) }
      #expect(runs[0].trace.hash == runs[1].trace.hash)
      #expect(runs[0].trace.count == runs[1].trace.count)
    }
    let hashes = try Self.replayedSeeds.map { try Self.run($0).trace.hash }
    #expect(Set(hashes).count == hashes.count)
  }

  private static let replayedSeeds: [UInt64] = [7, 14, 31]

  @Test(.optimizedBuild) func aDeposedLeaderDoesNotResumeAfterItsSuccessorsSegment() throws {
    _ = try Self.run(2683)
  }

  /// The seed modulo 6 selects the mode: none, periodic, revision, space.
  @Test(.optimizedBuild, arguments: [0, 3, 4, 5] as [UInt64])
  func membersCompactInEveryMode(first: UInt64) throws {
    let seeds = stride(from: first, to: first == 0 ? 1 : 60, by: 6)
    #expect(try seeds.contains { try Self.run($0).counts[.autoCompactions] > 0 } == (first != 0))
  }

  /// The seeds are fixed, so only a change of the code can make this fail.
  @Test(.optimizedBuild, .tags(.slow))
  func everyNamedStateIsReached() throws {
    var coverage = Coverage()
    var runs = 0
    while runs < 1000, !coverage.missing.isEmpty {
      coverage.add(run: try Self.run(UInt64(runs)).counts)
      runs += 1
    }
    #expect(coverage.missing.isEmpty)
    // These runs skip a check.
    #expect(coverage.totals[.unrepairable] <= runs / 4)
  }

  /// A failure is the same when it is replayed, and its trace is short.
  @Test func aFailureIsReplayed() throws {
    let seed = try #require(
      (0..<20).first { (try? Self.run($0, broken: .ackBeforeSync)) == nil }
    )
    let failures = try (0..<2).map { _ in
      let simulation = try Simulation(seed: seed, broken: .ackBeforeSync)
      let failure = #expect(throws: Violation.self) { try simulation.run() }
      #expect((1...80).contains(simulation.trace.lines.count))
      return "\(simulation.trace.hash) \(failure.map { "\($0)" } ?? "")"
    }
    #expect(failures[0] == failures[1])
  }
}
