/// The content of a file for `martletctl apply`, with the line of everything that can still be found invalid.
///
/// A section that is nil is absent from the file, and that part of the cluster is left alone.
package struct ClusterFile: Sendable {
  struct Located<Value: Sendable>: Sendable {
    var value: Value
    /// Counted from 1.
    var line: Int
  }

  enum PasswordSource: Equatable, Sendable {
    case file(String)
    case variable(String)
  }

  struct User: Sendable {
    /// The line of each role.
    var roles: [Name: Int] = [:]
    var password: Located<PasswordSource>?
  }

  var roles: [Name: [KeySpan: Located<Access>]]?
  var users: [Name: User]?
  /// A value of 0 means unlimited.
  var limits: [LimitSubject: Located<LimitValues>]?
  var settings: [String: Located<String>]?

  package func line(ofSetting name: String) -> Int? { settings?[name]?.line }
}

/// The reasons why a file cannot be applied.
package struct FileProblems: Error, CustomStringConvertible {
  package struct Problem: Hashable, Sendable {
    package let line: Int
    package let message: String
  }

  private var problems: Set<Problem> = []

  /// By line. A problem in a YAML anchor is listed once, however often the anchor is used.
  package var all: [Problem] { problems.sorted { ($0.line, $0.message) < ($1.line, $1.message) } }

  package var description: String {
    all.map { "line \($0.line): \($0.message)" }.joined(separator: "\n")
  }

  mutating func add(_ message: String, line: Int) {
    problems.insert(Problem(line: line, message: message))
  }

  func throwIfAny() throws(FileProblems) {
    if !problems.isEmpty { throw self }
  }
}
