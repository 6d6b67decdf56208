/// The values of a command's flags. Asking for a flag that the command does not define is a programming
/// error.
package struct FlagValues: Sendable {
  /// In the order given. A flag that is given twice is listed twice.
  package private(set) var given: [(name: String, text: String)] = []
  private let flags: [Flag]

  package init(_ flags: [Flag]) {
    self.flags = flags
  }

  package mutating func set(_ name: String, _ text: String) {
    given.append((name, text))
  }

  /// Whether the flag was given on the command line or in the environment.
  package func isSet(_ name: String) -> Bool { given.contains { $0.name == name } }

  /// The last value that was given, or the default.
  package subscript(_ name: String) -> String {
    if let value = given.last(where: { $0.name == name }) { return value.text }
    guard let flag = flags.first(where: { $0.name == name }) else {
      preconditionFailure("there is no flag --\(name)")
    }
    return flag.defaultText
  }

  package func bool(_ name: String) -> Bool { GoValue.bool(self[name]) ?? false }
  package func integer(_ name: String) -> Int64 { Int64(GoValue.integer(self[name]) ?? 0) }
  package func duration(_ name: String) -> Duration { GoDuration.parse(self[name]) ?? .zero }

  /// The items of all lists that were given, or of the default, exactly as they were written.
  package func list(_ name: String) -> [String] {
    let texts = isSet(name) ? given.filter { $0.name == name }.map(\.text) : [self[name]]
    return texts.filter { !$0.isEmpty }.flatMap {
      $0.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    }
  }

  /// The items of `list` without surrounding white space, and without empty ones.
  package func trimmedList(_ name: String) -> [String] { list(name).flatMap { TextList.items($0) } }
}
