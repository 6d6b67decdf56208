import Foundation
import Testing

/// Only the simulator can inject a bug: the other sources only ask whether one is on.
struct InjectionTests {
  /// The lines of code, outside the simulator, in the files that can see the bugs.
  private static let lines = Result<[String], any Error> {
    try Manifest.swiftFiles(below: Manifest.root.appendingPathComponent("Sources"))
      .filter { !$0.path.contains("/Sources/Simulator/") && !$0.path.contains("/martlet-sim/") }
      .map { try String(contentsOf: $0, encoding: .utf8) }
      .filter { strstr($0, "import MartletInjection") != nil }
      .flatMap { $0.components(separatedBy: "\n") }
      .filter { strstr($0, "nject") != nil && !$0.drop(while: \.isWhitespace).hasPrefix("//") }
  }

  @Test func noOtherCodeInjectsABug() throws {
    #expect(
      try Self.lines.get().filter { $0.contains(/\binject\b/.wordBoundaryKind(.simple)) } == []
    )
  }

  @Test func everyBugChangesTheServersCode() throws {
    let list: URL = Manifest.root.appendingPathComponent(
      "Tests/Simulator/SimulationTests/injected-bugs.txt"
    )
    let lines: [String] = try Self.lines.get()
    for row in try String(contentsOf: list, encoding: .utf8).split(separator: "\n").dropFirst() {
      let name: Substring = row.prefix { $0 != " " }
      #expect(
        lines.contains { $0.contains("InjectedBug.\(name).isOn") },
        "no condition depends on \(name)"
      )
    }
  }
}
