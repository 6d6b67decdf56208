import MartletBase
import MartletCredentials
import MartletFlags
import MartletKeyTools
import MartletProto

/// `completion ...`: prints scripts for shells, and answers the requests of these scripts.
enum CompletionCommands {
  private static let noDescriptions = Flag(
    "no-descriptions",
    .bool,
    "",
    "Omit descriptions from the completions"
  )

  static let all = [
    command("bash", CompletionScript.bash), command("zsh", CompletionScript.zsh),
    command("fish", CompletionScript.fish), command("powershell", CompletionScript.powershell),
  ]

  private static func command(
    _ shell: String,
    _ script: @escaping @Sendable (_ describes: Bool) -> String
  ) -> Command {
    Command(
      path: ["completion", shell],
      usage: "",
      summary: "Print the completion script for \(shell)",
      flags: [noDescriptions]
    ) {
      var text = script(!$0.flags.bool("no-descriptions"))
      // The package calls this program etcdctl, too, and shells complete what was typed.
      if ProcessArguments.programName == "etcdctl" {
        text = text.replacing("martletctl", with: "etcdctl")
      }
      Streams.print(text, terminator: "")
    }
  }

  /// Answers a request of a completion script. Returns false when the arguments are not such a request.
  static func answer(_ words: [String], environment: [String: String]) async -> Bool {
    let describes = words.first == "__complete"
    guard describes || words.first == "__completeNoDesc" else { return false }
    let words = Array(words.dropFirst())
    var completion = Completion(words, commands: CommandTable.all, globals: GlobalFlags.all)
    if completion.keyPrefix != nil || completion.memberPrefix != nil,
      let invocation = invocation(Array(words.dropLast()), environment)
    {
      if let prefix = completion.keyPrefix {
        completion.offer(await keys(beginningWith: prefix, invocation))
      } else if let prefix = completion.memberPrefix {
        completion.offer(await members(beginningWith: prefix, invocation))
      }
    }
    Streams.print(completion.text(describes: describes), terminator: "")
    return true
  }

  private static let keysMax = 1000

  /// The settings with which a server is asked for candidates. Completion must neither wait nor prompt, so the timeout
  /// is short, and the result is nil if a password is missing.
  private static func invocation(_ words: [String], _ environment: [String: String]) -> Invocation?
  {
    let parser = CommandLineParser(commands: CommandTable.all, globals: GlobalFlags.all)
    guard case .run(let command, var flags, let arguments, _)? = try? parser.parse(words),
      (try? GlobalFlags.apply(environment: environment, to: &flags)) != nil
    else { return nil }
    let user = flags["user"]
    guard user.isEmpty || user.contains(":") || !flags["password"].isEmpty else { return nil }
    flags.set("command-timeout", "1s")
    return Invocation(
      command: command,
      flags: flags,
      arguments: arguments,
      countBeforeDash: nil,
      format: .simple
    )
  }

  /// The names of the members, and the IDs of those without a name that a shell takes as one word.
  private static func members(
    beginningWith prefix: String,
    _ invocation: Invocation
  ) async -> [String] {
    let roster = try? await invocation.withConnection { try await MemberRoster($0) }
    let words = (roster?.members ?? []).map { member in
      let name = member.knownName
      return ShellText.isPlain(name) && !name.hasPrefix("-") ? name : member.hexID
    }
    return words.filter { $0.hasPrefix(prefix) }.sorted()
  }

  /// The keys and directories that a server has for the key at the cursor.
  private static func keys(beginningWith prefix: String, _ invocation: Invocation) async -> [String]
  {
    var names: [String] = []
    let start: [UInt8] = RawText.bytes(prefix)
    try? await invocation.withConnection { whole in
      let connection = try await whole.narrowed(to: invocation.userName, in: .prefix(start))
      for try await entry in TreeLevel(connection, below: start) {
        // The output has a line for each name, with a tab after it. With a leading dash, a key would become a flag.
        if KeyText.isPlain(entry.name), entry.name.first != UInt8(ascii: "-") {
          names.append(RawText.text(entry.name))
        }
        if names.count >= keysMax { break }
      }
    }
    return names
  }
}
