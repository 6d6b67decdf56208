import Foundation
import MartletInjection
import MartletSimulation
import MartletTestSupport
import Testing

/// The simulator finds every injected bug by the invariant that it names, usually at the seed in injected-bugs.txt.
///
/// A change of the simulated code changes what a seed does. The test then searches for another seed, which
/// takes longer; with MARTLET_RECORD_SEEDS=1 it writes that seed to the file.
@Suite(.serialized, .optimizedBuild, .tags(.slow))
struct InjectedBugTests {
  private static let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
    .appendingPathComponent("injected-bugs.txt")

  @Test(arguments: InjectedBug.allCases)
  func isFound(_ bug: InjectedBug) throws {
    var lines = try String(contentsOf: Self.file, encoding: .utf8).components(separatedBy: "\n")
    let row = try #require(lines.firstIndex { $0.hasPrefix("\(bug) ") }, "add a line for \(bug)")
    let numbers = lines[row].split(separator: " ").compactMap { UInt64($0) }
    try #require(numbers.count == 2)
    let seedsMax = numbers[0]
    let recorded = numbers[1]

    let candidates = [recorded] + (0..<seedsMax)
    let found = try candidates.first { seed in
      do { try Simulation(seed: seed, broken: bug).run() } catch let violation as Violation {
        return violation.invariant == bug.invariant
      }
      return false
    }
    let seed = try #require(found, "\(bug) does not violate \(bug.invariant) in \(seedsMax) seeds")
    // The same cluster and faults cause no violation without the bug.
    try Simulation(seed: seed, broken: bug, isControl: true).run()

    if seed != recorded, ProcessInfo.processInfo.environment["MARTLET_RECORD_SEEDS"] == "1" {
      lines[row] = "\(bug) \(seedsMax) \(seed)"
      try lines.joined(separator: "\n").write(to: Self.file, atomically: true, encoding: .utf8)
    }
  }
}
