/// A command line split by the rules of Go's flag package: flags begin with one dash or two, values are
/// given as `--flag value` or `--flag=value`, a boolean flag needs no value, and flags end at `--` or
/// at the first word that is not a flag.
package struct FlagReader: Sendable {
  /// What value a flag takes.
  package enum Argument: Sendable {
    case value
    /// A value only in the form `--flag=value`; without `=` the flag has the value `without`.
    case optional(without: String)
  }

  /// Why a command line cannot be read.
  package enum Failure: Error, Hashable {
    /// The argument as it was given.
    case badSyntax(String)
    /// The name of the flag, without its dashes, as in the next case.
    case unknown(String)
    case needsArgument(String)
  }

  /// The flags with their values in the order given. A flag that is given twice is listed twice.
  package private(set) var values: [(name: String, text: String)] = []
  /// The arguments after the flags.
  package private(set) var words: [String] = []

  /// Reads the arguments, which do not include the program's name. `argument` returns what the flag
  /// with the given name takes, or nil when there is no such flag. It is asked about `-h` as `help`.
  package init(
    _ arguments: [String],
    argument: (_ name: String) -> Argument?
  ) throws(Failure) {
    var rest = arguments[...]
    while let word = rest.first {
      guard word.hasPrefix("-"), word.count > 1 else { break }
      rest = rest.dropFirst()
      if word == "--" { break }
      let body = word.dropFirst(word.hasPrefix("--") ? 2 : 1)
      guard let first = body.first, first != "-", first != "=" else { throw .badSyntax(word) }
      let parts = body.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      let name = parts[0] == "h" ? "help" : String(parts[0])
      guard let argument = argument(name) else { throw .unknown(name) }
      if parts.count == 2 {
        values.append((name, String(parts[1])))
      } else if case .optional(let text) = argument {
        values.append((name, text))
      } else if let value = rest.popFirst() {
        values.append((name, value))
      } else {
        throw .needsArgument(name)
      }
    }
    words = Array(rest)
  }
}
