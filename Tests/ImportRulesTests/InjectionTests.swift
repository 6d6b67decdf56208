import Foundation
import Testing

/// Only the simulator can enable an injected bug: the other sources declare the value as nil, and compare it.
struct InjectionTests {
  private static let types: String = "(Raft|Store|Replica|Backup)Bug"
  private static let permitted: [String] = [
    #"^\s*//.*"#,
    #"^package enum \#(types): CaseIterable, Sendable \{$"#,
    #"^  package var injectedBug: \#(types)\?$"#,
    #"injectedBug: \#(types)\? = nil\b"#,
    #"injectedBug [=!]= (nil|\.\w+)"#,
  ]

  /// The lines outside the simulator that may concern a bug.
  private static let lines = Result<[String], any Error> {
    try Manifest.swiftFiles(below: Manifest.root.appendingPathComponent("Sources"))
      .filter { !$0.path.contains("/Sources/Simulator/") }
      .map { try String(contentsOf: $0, encoding: .utf8) }
      .filter { strstr($0, "Bug") != nil }
      .flatMap { $0.components(separatedBy: "\n").filter { strstr($0, "Bug") != nil } }
  }

  private static func mayEnableBug(_ line: String) -> Bool {
    let rest: String = permitted.reduce(line) {
      $0.replacingOccurrences(of: $1, with: "", options: .regularExpression)
    }
    return rest.range(of: "injectedBug|\(types)", options: .regularExpression) != nil
  }

  @Test func noOtherCodeEnablesABug() throws {
    #expect(try Self.lines.get().filter(Self.mayEnableBug) == [])
  }

  @Test(arguments: [
    "store.injectedBug = .leaseEarly", "  package var injectedBug: RaftBug? = .lostVote",
    "records(of: part, injectedBug: bug)", "ReplicaBug.allCases[flag]", #"\.injectedBug"#,
  ])
  func anAssignmentIsNoticed(_ line: String) { #expect(Self.mayEnableBug(line)) }

  @Test func everyBugChangesTheServersCode() throws {
    let list: URL = Manifest.root.appendingPathComponent(
      "Tests/Simulator/SimulationTests/injected-bugs.txt"
    )
    let lines: [String] = try Self.lines.get()
    for row in try String(contentsOf: list, encoding: .utf8).split(separator: "\n").dropFirst() {
      let name: Substring = row.prefix { $0 != " " }
      #expect(lines.contains { $0.contains("= .\(name)") }, "no condition depends on \(name)")
    }
  }
}
