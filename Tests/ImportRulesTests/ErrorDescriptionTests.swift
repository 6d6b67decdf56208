import Foundation
import MartletTestSupport
import Testing

/// Any error can end in `"\(error)"`, in a log line or on a terminal. Without a description, that prints a Swift
/// value such as `gap(store: 3, firstInLog: 5)`.
@Suite struct ErrorDescriptionTests {
  /// Errors that never leave their file or are converted by their only caller, as `target/Name`.
  static let confined: Set<String> = [
    "BoltFile/BoltMeta.ValidationError", "Services/ClientSnapshot.Failure",
    "KeyTools/EntryReader.NoKeys", "Replica/HashArbiter.Objection",
    "Simulation/RecordedHistory.WordFault", "Storage/LMDBStatusError", "Watch/WriteFailure",
  ]

  /// The types that a source file declares or extends, by their qualified names, with the protocols that it lists.
  /// The nesting is taken from the indentation.
  static func conformances(in text: String) -> [(name: String, protocols: [String])] {
    var found: [(name: String, protocols: [String])] = []
    var outer: [(indentation: Int, name: String)] = []
    let lines = text.components(separatedBy: "\n")
    let keywords = ["struct", "enum", "class", "actor", "extension"]
    for (number, line) in lines.enumerated() {
      // Splitting every line takes seconds.
      guard keywords.contains(where: { strstr(line, $0) != nil }) else { continue }
      let words = line.split(separator: " ").drop { isModifier($0) }
      guard let keyword = words.first,
        keywords.contains(String(keyword)),
        let word = words.dropFirst().first, word.first?.isUppercase == true
      else { continue }
      let indentation = line.prefix { $0 == " " }.count
      outer.removeAll { $0.indentation >= indentation }
      outer.append((indentation, String(word.prefix { $0 != ":" && $0 != "<" })))
      let head = lines[number...].prefix(4).joined(separator: " ").prefix { $0 != "{" }
      let listed = head.drop { $0 != ":" }.split { !$0.isLetter }.prefix { $0 != "where" }
      found.append((outer.map(\.name).joined(separator: "."), listed.map(String.init)))
    }
    return found
  }

  private static func isModifier(_ word: Substring) -> Bool {
    word.hasPrefix("@") || word == "final" || word == "indirect"
      || ImportTests.accessLevels.contains(String(word))
  }

  /// The errors without a description, as `target/Name`. An extension in another target may provide it.
  static func undescribed(in sources: [(target: String, text: String)]) -> Set<String> {
    var errors: [(target: String, name: String)] = []
    var described: Set<String> = []
    for (target, text) in sources {
      for (name, protocols) in conformances(in: text) {
        let isError = protocols.contains("Error")
        if isError { errors.append((target, name)) }
        if protocols.contains("CustomStringConvertible") {
          described.insert(isError ? "\(target)/\(name)" : name)
        }
      }
    }
    return Set(errors.filter { !described.contains($0.name) }.map { "\($0.target)/\($0.name)" })
      .subtracting(described)
  }

  @Test(.tags(.slow)) func everyErrorHasADescription() throws {
    var sources: [(target: String, text: String)] = []
    for target in try Manifest.targets.get() {
      for file in target.swiftFiles {
        sources.append((target.folder, try String(contentsOf: file, encoding: .utf8)))
      }
    }
    #expect(sources.count > 100)
    let missing = Self.undescribed(in: sources).subtracting(Self.confined).sorted()
    #expect(missing.isEmpty, "these errors must conform to CustomStringConvertible: \(missing)")
  }

  @Test func anErrorWithoutADescriptionIsFound() {
    let text = """
      package enum Outer {
        private enum Failure: Int, Error {}
        struct Later: Error {}
      }
      struct Failure: Error,
        CustomStringConvertible
      {}
      extension Outer.Later: CustomStringConvertible {}
      final class Plain {}
      extension Plain: Swift.Error {}
      """
    #expect(Self.undescribed(in: [("A", text)]) == ["A/Outer.Failure", "A/Plain"])
  }
}
