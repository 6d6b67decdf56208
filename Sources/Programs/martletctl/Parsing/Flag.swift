import MartletFlags

/// One flag of a command.
struct Flag: Sendable {
  enum Kind: Sendable {
    case bool
    case string
    /// A signed 64-bit number.
    case integer
    case duration
    /// Comma-separated texts. When the flag is given several times, the lists are joined.
    case list
  }

  /// What a shell offers when it completes the flag's value.
  enum Values: Sendable {
    case any, files
    case words([String])
  }

  let name: String
  /// The flag's letter after a single dash; nil when there is none.
  let short: Character?
  let kind: Kind
  /// The default, written as a value on the command line.
  let standard: String
  let help: String
  let values: Values

  init(
    _ name: String,
    short: Character? = nil,
    _ kind: Kind = .string,
    _ standard: String = "",
    _ help: String,
    values: Values = .any
  ) {
    self.name = name
    self.short = short
    self.kind = kind
    self.standard = kind == .bool && standard.isEmpty ? "false" : standard
    self.help = help
    self.values = kind == .bool ? .words(["true", "false"]) : values
  }

  /// Go's error message when `text` is not a value of this flag; nil when it is one.
  func objection(to text: String) -> String? {
    switch kind {
    case .string, .list: return nil
    case .bool:
      return GoValue.bool(text) == nil
        ? "strconv.ParseBool: parsing \(GoText.quoted(text)): invalid syntax" : nil
    case .integer:
      return GoText.parseInteger(text).objection
    case .duration:
      guard GoDuration.parse(text) == nil else { return nil }
      let isNumber = !text.isEmpty && text.utf8.allSatisfy { (0x30...0x39).contains($0) }
      return isNumber
        ? "time: missing unit in duration \(GoText.quoted(text))"
        : "time: invalid duration \(GoText.quoted(text))"
    }
  }

  /// The name of the environment variable for the flag.
  var variable: String {
    "ETCDCTL_" + name.uppercased().map { $0 == "-" ? "_" : String($0) }.joined()
  }
}
