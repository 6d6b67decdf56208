public import ArgumentParser
import Dispatch
import Glibc
import MartletInjection
import MartletSimulation
import Synchronization

/// Runs simulated clusters under faults, each from a seed of its own.
@main
struct MartletSim: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "martlet-sim",
    abstract: "Simulate clusters with injected faults and check their guarantees.",
    discussion: """
      A seed determines the whole run: the cluster, its clients and the faults. Without --seed or \
      --seeds, random seeds are run for the time given by --seconds. The exit code is 1 if an \
      invariant is violated.
      """
  )

  @Option(help: "Run this seed and print the hash of its trace.")
  var seed: UInt64?

  @Option(help: "Run a range of seeds, written as A..<B.")
  var seeds: SeedRange?

  @Option(help: "Run random seeds for this number of seconds.")
  var seconds: Double = 10

  @Option(help: "Number of seeds to run in parallel.")
  var jobs = 1

  @Option(name: .customLong("break"), help: "Inject this bug to check that it is detected.")
  var broken: InjectedBug?

  @Flag(help: "With --break, inject the faults that reveal the bug, but not the bug.")
  var control = false

  @Flag(help: "Print the last events of successful runs too.")
  var trace = false

  @Option(help: "Number of events that are printed for a run.")
  var traceEvents: Int = Trace.eventsDefault

  @Flag(help: "Print how often each named state was reached, and fail if one never was.")
  var coverage = false

  @Flag(help: "Continue after a failure.")
  var keepGoing = false

  @Option(help: "Check that the client history in this file is linearizable, without simulating.")
  var checkHistory: String?

  @Flag(
    help: "Simulate the pods of a StatefulSet instead, with --seed or --seeds (default: 0..<1000)."
  )
  var pods = false

  func validate() throws {
    guard jobs >= 1, jobs <= 256 else { throw ValidationError("--jobs must be from 1 to 256") }
    guard seconds > 0, seeds?.range.isEmpty != true else {
      throw ValidationError("--seconds and --seeds must allow at least one run")
    }
    guard traceEvents >= 1 else { throw ValidationError("--trace-events must be at least 1") }
    guard seed == nil || seeds == nil else {
      throw ValidationError("--seed cannot be combined with --seeds")
    }
    guard broken != nil || !control else { throw ValidationError("--control requires --break") }
    guard broken == nil || !pods else {
      throw ValidationError("--break cannot be combined with --pods")
    }
    guard !coverage || (!pods && checkHistory == nil) else {
      throw ValidationError("--coverage cannot be combined with --pods or --check-history")
    }
  }

  func run() throws {
    if let checkHistory { return try HistoryCheck.run(checkHistory) }
    if pods, let seed { return try PodSeeds.run([seed]) }
    if pods { return try PodSeeds.run(seeds?.range ?? 0..<1000) }
    let runner = SeedRunner(
      broken: broken,
      isControl: control,
      printsTrace: trace,
      traceEvents: traceEvents,
      keepsGoing: keepGoing
    )
    if let seed {
      runner.run(seed, isAlone: true)
    } else {
      let first = seeds?.range.lowerBound ?? UInt64.random(in: 0..<1 << 40)
      let end = seeds?.range.upperBound ?? .max
      print("from seed \(first)")
      runner.run(from: first, to: end, seconds: seeds == nil ? seconds : nil, jobs: jobs)
    }
    runner.summarize()
    if coverage { try report(runner.coverage) }
    if runner.hasFailed { throw ExitCode(1) }
  }

  private func report(_ coverage: Coverage) throws {
    for line in coverage.lines { print(line) }
    guard !coverage.missing.isEmpty else { return }
    print("never reached: " + coverage.missing.map { "\($0)" }.joined(separator: ", "))
    throw ExitCode(1)
  }
}

/// A range of seeds, written `A..<B` on the command line.
struct SeedRange: ExpressibleByArgument, Sendable {
  var range: Range<UInt64>

  init?(argument: String) {
    let parts = argument.split(separator: "..<", omittingEmptySubsequences: false)
    guard parts.count == 2, let first = UInt64(parts[0]), let end = UInt64(parts[1]), first <= end
    else { return nil }
    range = first..<end
  }
}

extension InjectedBug: ExpressibleByArgument {}

/// Runs seeds, one after the other or several at a time, and counts the results.
final class SeedRunner: Sendable {
  private struct State {
    var runs = 0
    var failures = 0
    var coverage = Coverage()
    var next: UInt64 = 0
  }

  private let state = Mutex(State())
  private let broken: InjectedBug?
  private let isControl: Bool
  private let printsTrace: Bool
  private let traceEvents: Int
  private let keepsGoing: Bool
  private let start = ContinuousClock.now

  init(broken: InjectedBug?, isControl: Bool, printsTrace: Bool, traceEvents: Int, keepsGoing: Bool)
  {
    self.broken = broken
    self.isControl = isControl
    self.printsTrace = printsTrace
    self.traceEvents = traceEvents
    self.keepsGoing = keepsGoing
  }

  var hasFailed: Bool { state.withLock { $0.failures > 0 } }

  var coverage: Coverage { state.withLock { $0.coverage } }

  private var elapsedSeconds: Double { (.now - start) / .seconds(1) }

  func run(from first: UInt64, to end: UInt64, seconds: Double?, jobs: Int) {
    state.withLock { $0.next = first }
    DispatchQueue.concurrentPerform(iterations: jobs) { _ in
      while elapsedSeconds < seconds ?? .infinity {
        let seed = state.withLock { state -> UInt64? in
          guard state.next < end, keepsGoing || state.failures == 0 else { return nil }
          state.next += 1
          return state.next - 1
        }
        guard let seed else { return }
        run(seed, isAlone: false)
      }
    }
  }

  func run(_ seed: UInt64, isAlone: Bool) {
    var simulation: Simulation?
    var failure: String?
    do {
      let made = try Simulation(
        seed: seed,
        broken: broken,
        isControl: isControl,
        traceEvents: traceEvents
      )
      simulation = made
      try made.run()
    } catch {
      failure = "\(error)"
    }
    var lines: [String] = []
    if let simulation, failure != nil || printsTrace { lines += simulation.trace.lines }
    if let failure { lines.append("seed \(seed) FAILS: \(failure)") }
    if let simulation, isAlone {
      lines.append("seed \(seed): trace hash \(String(simulation.trace.hash, radix: 16))")
    }
    state.withLock { state in
      state.runs += 1
      if failure != nil { state.failures += 1 }
      if let simulation { state.coverage.add(run: simulation.counts) }
      for line in lines { print(line) }
      fflush(nil)
    }
  }

  func summarize() {
    let seconds = elapsedSeconds
    state.withLock { state in
      let perMinute = Double(state.runs) / max(seconds, 0.001) * 60
      print(
        "\(state.runs) runs in \(Int(seconds)) s (\(Int(perMinute)) a minute), "
          + "\(state.failures) failures: \(state.coverage.totals)"
      )
    }
  }
}
