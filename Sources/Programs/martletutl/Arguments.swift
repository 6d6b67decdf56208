import ArgumentParser
import MartletFlags

/// The arguments are syntactically valid but cannot be used: there are too many or too few, or they
/// contradict each other.
struct BadArguments: Error, CustomStringConvertible {
  let description: String
}

/// The single file that a command works on.
struct FileArgument: ParsableArguments {
  @Argument(help: ArgumentHelp(valueName: "filename"))
  var filenames: [String] = []

  /// May be used only after `check` has succeeded.
  var path: String { filenames[0] }

  /// Throws `BadArguments` with etcdutl's wording unless exactly one file is given.
  func check(for command: String) throws(BadArguments) {
    guard filenames.count == 1 else {
      throw BadArguments(description: "\(command) requires exactly one argument")
    }
  }
}

/// Converts a command line with the syntax of Go's flags to one that the argument parser understands.
enum CommandLineForm {
  private static let switches = [
    "--skip-hash-check", "--mark-compacted", "--keep-members", "--yes", "--keep-revision",
    "--backup-instance-role", "--unencrypted",
    "--keys-only", "--print-value-only",
  ]
  private static let shortFormat = "-w"
  private static let longFormat = "--write-out"

  /// Converts boolean flags with a value (`--mark-compacted=true`). Moves the output format, which may
  /// stand anywhere and without a space (`-wjson`), behind the other arguments.
  static func normal(_ arguments: [String]) -> [String] {
    let end = arguments.firstIndex(of: "--") ?? arguments.endIndex
    var flags: [String] = []
    var formats: [String] = []
    var isFormat = false
    for argument in arguments[..<end] {
      if isFormat {
        formats.append(argument)
        isFormat = false
      } else if argument == shortFormat || argument == longFormat {
        formats.append(argument)
        isFormat = true
      } else if argument.hasPrefix("\(longFormat)=") || argument.hasPrefix("\(shortFormat)=") {
        formats.append(argument)
      } else if argument.hasPrefix(shortFormat) {
        formats += [shortFormat, String(argument.dropFirst(shortFormat.count))]
      } else {
        flags += switched(argument)
      }
    }
    return flags + formats + Array(arguments[end...])
  }

  /// Removes etcdutl's global flag `--timeout`, and returns its value.
  static func takeTimeout(from arguments: inout [String]) throws(ValidationError) -> Duration? {
    let flags: ArraySlice<String> = arguments.prefix { $0 != "--" }
    guard let index = flags.firstIndex(where: { $0 == "--timeout" || $0.hasPrefix("--timeout=") })
    else { return nil }
    let flag: String = arguments.remove(at: index)
    let text: String =
      flag == "--timeout" && index < arguments.count
      ? arguments.remove(at: index) : String(flag.dropFirst("--timeout=".count))
    guard let timeout = GoDuration.parse(text) else {
      throw ValidationError("--timeout: expected a duration like 10s")
    }
    return timeout
  }

  /// Replaces a boolean flag with a value by the plain flag when the value is true, and by nothing when
  /// it is false.
  private static func switched(_ argument: String) -> [String] {
    for name in switches where argument.hasPrefix("\(name)=") {
      switch argument.dropFirst(name.count + 1) {
      case "true", "1", "t", "T", "TRUE", "True": return [name]
      case "false", "0", "f", "F", "FALSE", "False": return []
      default: return [argument]
      }
    }
    return [argument]
  }
}
