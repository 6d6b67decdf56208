/// The flags of a subcommand such as `martlet gateway start`. Help and error messages are worded as
/// etcd's.
package struct CommandFlags: Sendable {
  package enum Kind: Sendable {
    case text
    /// Comma-separated texts. When the flag is given several times, the lists are joined.
    case list
    case bool
    /// A duration in Go's notation, such as `1m30s`.
    case duration
    case integer(ClosedRange<Int>)

    fileprivate var name: String {
      switch self {
      case .text: "string"
      case .list: "strings"
      case .bool: ""
      case .duration: "duration"
      case .integer: "int"
      }
    }
  }

  package struct Flag: Sendable {
    package let name: String
    package let kind: Kind
    /// The value of a flag that is not given. An empty text stands for no value, zero or false.
    package let defaultText: String
    package let help: String

    package init(_ name: String, _ kind: Kind, _ defaultText: String = "", _ help: String) {
      self.name = name
      self.kind = kind
      self.defaultText = defaultText
      self.help = help
    }
  }

  /// Why a command line cannot be used; `text` has etcd's wording.
  package struct Failure: Error, Hashable, CustomStringConvertible {
    package let text: String

    package init(_ text: String) { self.text = text }

    package var description: String { text }
  }

  package enum Outcome: Sendable {
    /// `--help` was given.
    case help
    case values(CommandFlagValues)
  }

  /// The full command, such as `martlet gateway start`.
  package let command: String
  package let summary: String
  private let flags: [Flag]

  /// The names of the flags must be unique.
  package init(command: String, summary: String, flags: [Flag]) {
    self.command = command
    self.summary = summary
    let help = Flag("help", .bool, "help for \(command.split(separator: " ").last ?? "")")
    self.flags = (flags + [help]).sorted { $0.name < $1.name }
  }

  /// What the arguments after the name of a command group, such as `martlet gateway`, ask for.
  package enum GroupLine: Hashable, Sendable {
    /// `--help`, `help` or no arguments at all.
    case help
    /// The group's command, with its own arguments.
    case command([String])
    /// A command that does not exist; the text is empty when there are only flags.
    case unknown(String)
  }

  /// Reads the arguments of a group that has only this command. The command's flags may also stand
  /// before its name.
  package func group(_ arguments: [String]) -> GroupLine {
    let name = command.split(separator: " ").last.map(String.init) ?? ""
    var index = 0
    while index < arguments.count, arguments[index].hasPrefix("-"), arguments[index] != "--" {
      index += takesNext(arguments[index]) ? 2 : 1
    }
    guard index < arguments.count else {
      let isHelp = arguments.allSatisfy { ["-h", "--help", "-help"].contains($0) }
      return isHelp ? .help : .unknown("")
    }
    let word = arguments[index]
    if word == name { return .command(Array(arguments[..<index] + arguments[(index + 1)...])) }
    return word == "help" ? .help : .unknown(word)
  }

  /// Whether the argument after this flag is the flag's value.
  private func takesNext(_ word: String) -> Bool {
    let name = word.drop { $0 == "-" }
    guard !name.contains("="), let flag = flags.first(where: { $0.name == name }) else {
      return false
    }
    if case .bool = flag.kind { return false }
    return true
  }

  /// Reads the arguments that follow the command's name.
  package func read(_ arguments: [String]) throws(Failure) -> Outcome {
    let reader: FlagReader
    do {
      reader = try FlagReader(arguments) { name in
        flags.first { $0.name == name }.map {
          if case .bool = $0.kind { .optional(without: "true") } else { .value }
        }
      }
    } catch {
      switch error {
      case .badSyntax(let word): throw Failure("bad flag syntax: \(word)")
      case .unknown(let name): throw Failure("unknown flag: --\(name)")
      case .needsArgument(let name): throw Failure("flag needs an argument: --\(name)")
      }
    }
    var given: [String: [String]] = [:]
    for (name, text) in reader.values {
      guard let flag = flags.first(where: { $0.name == name }) else { continue }
      if let reason = Self.mismatch(text, flag.kind) {
        throw Failure(#"invalid argument "\#(text)" for "--\#(name)" flag: \#(reason)"#)
      }
      given[name, default: []].append(text)
    }
    if given["help"].flatMap({ $0.last }).flatMap({ GoValue.bool($0) }) == true { return .help }
    if let word = reader.words.first {
      let reason = TypographicMark.objection(to: word).map { ": \($0)" } ?? ""
      throw Failure(#"unknown command "\#(word)" for "\#(command)"\#(reason)"#)
    }
    let defaults = Dictionary(uniqueKeysWithValues: flags.map { ($0.name, $0.defaultText) })
    return .values(CommandFlagValues(given: given, defaults: defaults))
  }

  /// Go's error message for a text that is not a value of this kind; nil when it is one.
  private static func mismatch(_ text: String, _ kind: Kind) -> String? {
    switch kind {
    case .text, .list: return nil
    case .bool:
      return GoValue.bool(text) == nil
        ? #"strconv.ParseBool: parsing "\#(text)": invalid syntax"# : nil
    case .duration:
      return GoDuration.parse(text) == nil ? #"time: invalid duration "\#(text)""# : nil
    case .integer(let range):
      guard let value = GoValue.integer(text) else {
        return #"strconv.ParseInt: parsing "\#(text)": invalid syntax"#
      }
      return range.contains(value)
        ? nil : #"strconv.ParseInt: parsing "\#(text)": value out of range"#
    }
  }

  /// The text that `--help` prints.
  package var help: String { "\(summary)\n\n\(usage)" }

  /// The usage and the list of flags; part of the help, and also printed after an error.
  package var usage: String {
    let titles = flags.map { flag in
      let dashes = flag.name == "help" ? "  -h, --" : "      --"
      let kind = flag.kind.name
      return dashes + flag.name + (kind.isEmpty ? "" : " " + kind)
    }
    let width = titles.map(\.count).max() ?? 0
    let lines = zip(flags, titles).map { flag, title in
      title + String(repeating: " ", count: width - title.count + 3) + flag.help
        + Self.defaultNote(flag)
    }
    return (["Usage:", "  \(command) [flags]", "", "Flags:"] + lines).joined(separator: "\n")
  }

  private static func defaultNote(_ flag: Flag) -> String {
    guard !flag.defaultText.isEmpty else { return "" }
    switch flag.kind {
    case .text: return #" (default "\#(flag.defaultText)")"#
    case .list: return " (default [\(flag.defaultText)])"
    case .bool, .duration, .integer: return " (default \(flag.defaultText))"
    }
  }
}

extension CommandFlags.Flag {
  /// Makes a flag whose default is empty, zero or false.
  package init(_ name: String, _ kind: CommandFlags.Kind, _ help: String) {
    self.init(name, kind, "", help)
  }
}

/// The checked values of a subcommand's flags. It is a programming error to ask for a name that the
/// command does not define, or for a value of another kind.
package struct CommandFlagValues: Sendable {
  fileprivate let given: [String: [String]]
  fileprivate let defaults: [String: String]

  package func isGiven(_ name: String) -> Bool { given[name] != nil }

  package func text(_ name: String) -> String {
    guard let text = given[name]?.last ?? defaults[name] else {
      preconditionFailure("no flag is called \(name)")
    }
    return text
  }

  /// The items of a list, without empty ones and without surrounding white space.
  package func list(_ name: String) -> [String] {
    (given[name] ?? [text(name)]).flatMap { TextList.items($0) }
  }

  package func bool(_ name: String) -> Bool { GoValue.bool(text(name)) ?? false }

  package func duration(_ name: String) -> Duration { GoDuration.parse(text(name)) ?? .zero }

  package func integer(_ name: String) -> Int { GoValue.integer(text(name)) ?? 0 }
}
