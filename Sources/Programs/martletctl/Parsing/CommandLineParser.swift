import MartletCredentials
import MartletFlags

/// Finds the command in a command line, as etcdctl does: flags may stand anywhere before `--`.
struct CommandLineParser {
  let commands: [Command]
  let globals: [Flag]

  enum Result {
    case run(Command, FlagValues, arguments: [String], countBeforeDash: Int?)
    case help(Command)
    /// Help was requested for the commands that begin with these words, or for all commands when there
    /// are none.
    case groupHelp([String])
  }

  /// Why the arguments are invalid. The usage of `command`, if there is one, is printed as well.
  struct Misuse: Error, CustomStringConvertible {
    let message: String
    let command: Command?
    /// The flag that was probably meant.
    var suggestion: String?

    var description: String { message }
  }

  /// Commands of other tools, and their equivalents.
  private static let synonyms: [String: String] = [
    "set": "put", "write": "put", "delete": "del", "remove": "del", "rm": "del", "read": "get",
    "cat": "get", "list": "ls", "keys": "ls", "members": "member list", "health": "status",
    "cluster-health": "status", "backup": "snapshot save",
  ]
  /// The flags with which other tools name their server.
  private static let addressFlags: [String] = ["port", "host", "address", "server", "url", "peers"]

  func parse(_ words: [String]) throws(Misuse) -> Result {
    let root = Self.parser(for: globals + [GlobalFlags.version, .help(for: "martletctl")])
    guard let first = root.indexOfCommand(in: words) else { return try rootOnly(words) }
    var rest = words
    let name = rest.remove(at: first)
    if name == "help" { return help(rest) }
    if let command = command([name]) { return try parse(command, rest) }
    guard isGroup(name) else { throw unknownCommand(name) }
    guard let second = root.indexOfCommand(in: rest, from: first),
      let command = command([name, rest.remove(at: second)])
    else { return .groupHelp([name]) }
    rest[first...] = command.rewrite(Array(rest[first...]))[...]
    return try parse(command, rest)
  }

  /// Parses the words after a command's name.
  func parse(_ command: Command, _ words: [String]) throws(Misuse) -> Result {
    let parsed: FlagParser.Parsed
    do throws(FlagError) {
      parsed = try Self.parser(for: globals + command.flags).parse(words)
    } catch {
      let isAddress = Self.addressFlags.contains { $0 == error.unknownName }
      let meant = isAddress ? "endpoints HOST:PORT" : error.suggestion
      throw Misuse(
        message: error.description,
        command: command,
        suggestion: meant.map { "--\($0)" }
      )
    }
    if parsed.values.isSet("help") { return command.path.isEmpty ? .groupHelp([]) : .help(command) }
    return .run(
      command,
      parsed.values,
      arguments: parsed.arguments,
      countBeforeDash: parsed.countBeforeDash
    )
  }

  static func parser(for flags: [Flag]) -> FlagParser {
    FlagParser(.pflag, flags: flags) { GoText.quoted($0) }
  }

  private func command(_ path: [String]) -> Command? { commands.first { $0.isCalled(path) } }

  private func isGroup(_ name: String) -> Bool {
    commands.contains { $0.path.count == 2 && $0.path[0] == name }
  }

  private func unknownCommand(_ name: String) -> Misuse {
    let names = commands.map { $0.path[0] }
    let meant = Self.synonyms[name] ?? NearestName.find(name, among: names)
    let hint = meant.map { "\nDid you mean \"\($0)\"?" } ?? ""
    return Misuse(
      message: "unknown command \(GoText.quoted(name)) for \"martletctl\"\(hint)",
      command: nil
    )
  }

  private func rootOnly(_ words: [String]) throws(Misuse) -> Result {
    // There are only flags. This checks that they are valid.
    let root = Command(path: [], usage: "", summary: "", flags: [GlobalFlags.version]) { _ in }
    guard case .run(_, let flags, _, _) = try parse(root, words), flags.bool("version"),
      let version = commands.first(where: { $0.path == ["version"] })
    else { return .groupHelp([]) }
    return .run(version, FlagValues(globals), arguments: [], countBeforeDash: nil)
  }

  private func help(_ words: [String]) -> Result {
    let names = words.filter { !$0.hasPrefix("-") }
    guard let name = names.first else { return .groupHelp([]) }
    if let command = command([name]) ?? command(Array(names.prefix(2))) { return .help(command) }
    return .groupHelp(isGroup(name) ? [name] : [])
  }
}

extension Command {
  /// Whether these words are the command's name, whose last word may be an alias.
  func isCalled(_ words: [String]) -> Bool {
    words == path || aliases.contains { words == path.dropLast() + [$0] }
  }
}
