import MartletFlags

/// A command with its name, its flags and the function that runs it.
struct Command: Sendable {
  /// The words of the name, such as `["member", "add"]`.
  let path: [String]
  /// Other names for the last word of `path`.
  var aliases: [String] = []
  /// The arguments in the usage line, after the name.
  let usage: String
  let summary: String
  var flags: [Flag] = []
  /// The output formats that the command supports.
  var formats: OutputFormat.Set = .any
  /// Whether the arguments may be names of files or programs, for completion.
  var takesFiles = false
  /// Which arguments are keys, for completion.
  var keyArguments = 0..<0
  /// Whether the first argument is a member's name or ID, for completion.
  var takesMember = false
  /// The words that the first argument may be, for completion.
  var firstArguments: [String] = []
  /// Changes the words after the first one of a name of two words, before they are parsed.
  var rewrite: @Sendable ([String]) -> [String] = { $0 }
  let run: @Sendable (Invocation) async throws -> Void

  var name: String { path.joined(separator: " ") }
}

/// A command with the flags and arguments that were given.
struct Invocation: Sendable {
  let command: Command
  var flags: FlagValues
  let arguments: [String]
  /// The number of arguments before `--`; nil when there was no `--`.
  let countBeforeDash: Int?
  let format: OutputFormat

  var printer: Printer {
    Printer(format: format, isHex: flags.bool("hex"), isText: flags.bool("text"))
  }

  /// Whether progress bars are shown. They are not when the output is JSON, which is meant for
  /// programs.
  var showsProgress: Bool { format != .json }

  /// The time limit of a short command.
  var timeout: Duration { flags.duration("command-timeout") }
}
