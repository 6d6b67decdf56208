import Glibc
import MartletSimulation
import Testing

// An assertion cannot tell: this target is not optimized in a release build either.
#if DEBUG
private let isDebug = true
#else
private let isDebug = false
#endif

/// Clusters keep their guarantees under faults. A failure prints its seed, which MARTLET_SIM_SEED
/// runs alone. MARTLET_SIM_SECONDS says how long seeds are tried.
@Suite(.serialized)
struct SimulationTests {
  static let secondsDefault: Double = 3

  private static func setting(_ name: String) -> String? {
    getenv(name).map { String(cString: $0) }
  }

  private static var now: Double {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
  }

  private static func run(_ seed: UInt64, broken: InjectedBug? = nil) throws -> Simulation {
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
    let seconds = Self.setting("MARTLET_SIM_SECONDS").flatMap(Double.init) ?? Self.secondsDefault
    // A new seed could find an old fault, and the change under test would appear to be the cause.
    let isNew = Self.setting("MARTLET_LONG") == "1" || Self.setting("MARTLET_SEED") == "random"
    let first = isNew ? UInt64.random(in: 0..<1 << 40) : 1000
    print("simulation: \(seconds) s from seed \(first)")
    let end = Self.now + seconds
    var runs = 0
    var totals = Simulation.Counts()
    repeat {
      totals.add(try Self.run(first + UInt64(runs)).counts)
      runs += 1
    } while Self.now < end
    print("simulation: \(runs) runs, \(totals)")
    // A simulation in which nothing happens would prove nothing.
    #expect(totals[.answers] > runs * 20)
    // Only few histories may be too complex to be judged within the checker's bound.
    #expect(totals[.checkerGaveUp] <= 1 + runs / 20)
  }

  /// The same seed gives the same run down to the last event, also with membership changes and
  /// snapshots.
  @Test func aSeedDecidesEverything() throws {
    for seed in Self.replayedSeeds {
      let runs = try (0..<2).map { _ in try Self.run(seed) }
      #expect(runs[0].trace.hash == runs[1].trace.hash)
      #expect(runs[0].trace.count == runs[1].trace.count)
    }
    let hashes = try Self.replayedSeeds.map { try Self.run($0).trace.hash }
    #expect(Set(hashes).count == hashes.count)
  }

  private static let replayedSeeds: [UInt64] = [7, 14, 31]

  /// The seed modulo 6 selects the mode: none, periodic, revision, space.
  @Test(arguments: [0, 3, 4, 5] as [UInt64])
  func membersCompactInEveryMode(first: UInt64) throws {
    let seeds = stride(from: first, to: first == 0 ? 1 : 60, by: 6)
    #expect(try seeds.contains { try Self.run($0).counts[.autoCompactions] > 0 } == (first != 0))
  }

  /// The seeds are fixed, so only a change of the code can make this fail.
  @Test(.disabled(if: isDebug, "takes too long in a debug build"))
  func everyNamedStateIsReached() throws {
    var coverage = Coverage()
    var runs = 0
    while runs < 1000, !coverage.missing.isEmpty {
      coverage.add(run: try Self.run(UInt64(runs)).counts)
      runs += 1
    }
    #expect(coverage.missing.isEmpty)
    // These runs skip a check.
    #expect(coverage.totals[.checkerGaveUp] <= runs / 100)
    #expect(coverage.totals[.unrepairable] <= runs / 4)
    #expect(coverage.totals[.acceptedWrongData] <= runs / 6)
    #expect(coverage.totals[.strandedVoters] <= runs / 100)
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

  /// The number of seeds within which a broken rule must be found.
  struct Bound: Sendable, CustomTestStringConvertible {
    var rule: InjectedBug
    var seedsMax: UInt64

    var testDescription: String { "\(rule) within \(seedsMax)" }

    /// The largest number of seeds for which a debug build has time.
    static let seedsInDebugMax: UInt64 = 8

    var isAffordable: Bool { !isDebug || seedsMax <= Self.seedsInDebugMax }
  }

  static let bounds: [Bound] = [
    Bound(rule: .commitWithoutQuorum, seedsMax: 4),
    Bound(rule: .ackBeforeSync, seedsMax: 8),
    Bound(rule: .staleRead, seedsMax: 8),
    Bound(rule: .applyTwice, seedsMax: 4),
    Bound(rule: .lostVote, seedsMax: 600),
    Bound(rule: .leaseEarly, seedsMax: 8),
    Bound(rule: .watchRepeat, seedsMax: 8),
    Bound(rule: .failedSyncCounts, seedsMax: 400),
    Bound(rule: .syncCoversLaterWrites, seedsMax: 100),
    Bound(rule: .releaseTooEarly, seedsMax: 100),
    Bound(rule: .flushInTwoHalves, seedsMax: 400),
    Bound(rule: .membershipForgotten, seedsMax: 8),
    Bound(rule: .removedVotes, seedsMax: 80),
    Bound(rule: .learnerCounts, seedsMax: 250),
    Bound(rule: .snapshotUnverified, seedsMax: 600),
    Bound(rule: .snapshotStale, seedsMax: 80),
    Bound(rule: .installWithoutNote, seedsMax: 60),
    Bound(rule: .proposalsTakenTwice, seedsMax: 60),
    Bound(rule: .lossReportedEarly, seedsMax: 60),
    Bound(rule: .urlsNotAnnounced, seedsMax: 200),
    Bound(rule: .checkpointsConfused, seedsMax: 1000),
    Bound(rule: .repairVotesEmpty, seedsMax: 100),
    Bound(rule: .repairKeepsTerm, seedsMax: 8),
    Bound(rule: .repairForgotten, seedsMax: 400),
    Bound(rule: .repairUnconfirmed, seedsMax: 400),
    Bound(rule: .readsTrustPromise, seedsMax: 200),
    Bound(rule: .originsNotStored, seedsMax: 8),
    Bound(rule: .readWithoutQuorum, seedsMax: 8),
    Bound(rule: .copyVotes, seedsMax: 80),
    Bound(rule: .alarmIsFinal, seedsMax: 200),
    Bound(rule: .renewalUnconfirmed, seedsMax: 300),
    Bound(rule: .expiryUnconfirmed, seedsMax: 300),
    Bound(rule: .commitForgotten, seedsMax: 400),
    Bound(rule: .divergenceRepaired, seedsMax: 200),
    Bound(rule: .setAsideWithoutOffer, seedsMax: 100),
    Bound(rule: .formerLeaderUploads, seedsMax: 1000),
    Bound(rule: .keylessLeaderUploads, seedsMax: 200),
    Bound(rule: .gapNotFilled, seedsMax: 400),
    Bound(rule: .retentionIgnored, seedsMax: 100),
    Bound(rule: .verifiedUnread, seedsMax: 20),
    Bound(rule: .promotedUnflushed, seedsMax: 100),
    Bound(rule: .backupNotReported, seedsMax: 200),
    Bound(rule: .rotationHurried, seedsMax: 100),
  ]

  @Test func everyRuleHasABound() {
    #expect(Set(Self.bounds.map(\.rule)) == Set(InjectedBug.allCases))
  }

  @Test(arguments: bounds.filter(\.isAffordable))
  func aBrokenRuleIsFound(_ bound: Bound) throws {
    let rule = bound.rule
    for seed in 0..<bound.seedsMax {
      do {
        _ = try Self.run(seed, broken: rule)
      } catch {
        print("simulation: \(rule) found with \(seed + 1) seeds: \(error)".prefix(300))
        // Without the broken rule the same seed finds no violation.
        _ = try Self.run(seed)
        return
      }
    }
    Issue.record("\(rule) was not found within \(bound.seedsMax) seeds")
  }
}
