/// The definition of a command-line flag.
package struct Flag: Sendable {
  package enum Kind: Sendable {
    case bool
    case string
    /// A signed 64-bit number.
    case integer
    /// A duration in Go's notation, such as `1m30s`.
    case duration
    /// Comma-separated strings. When the flag is given several times, the lists are joined.
    case list
  }

  /// What a shell offers when it completes the flag's value.
  package enum Values: Sendable {
    case any, files
    case words([String])
  }

  package let name: String
  /// The flag's letter after a single dash; nil when there is none.
  package let short: Character?
  package let kind: Kind
  /// The default, written as a value on the command line. Empty stands for no value or zero.
  package let defaultText: String
  package let help: String
  package let values: Values
  /// The valid values of an integer.
  let range: ClosedRange<Int>

  package init(
    _ name: String,
    short: Character? = nil,
    _ kind: Kind,
    _ defaultText: String,
    _ help: String,
    values: Values = .any,
    range: ClosedRange<Int> = Int.min...Int.max
  ) {
    self.name = name
    self.short = short
    self.kind = kind
    self.defaultText = kind == .bool && defaultText.isEmpty ? "false" : defaultText
    self.help = help
    self.values = kind == .bool ? .words(["true", "false"]) : values
    self.range = range
  }

  /// A string flag without a default.
  package init(_ name: String, short: Character? = nil, _ help: String, values: Values = .any) {
    self.init(name, short: short, .string, "", help, values: values)
  }

  /// The `--help` flag of a command.
  package static func help(for command: String) -> Flag {
    Flag("help", short: "h", .bool, "", "Show help for \(command)")
  }
}
