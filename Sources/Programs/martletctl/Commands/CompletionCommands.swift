import MartletFlags
import MartletKeyTools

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
    if let prefix = completion.keyPrefix {
      completion.offer(await keys(beginningWith: prefix, Array(words.dropLast()), environment))
    }
    Streams.print(completion.text(describes: describes), terminator: "")
    return true
  }

  private static let keysMax = 1000

  /// The keys and directories that a server has for the key at the cursor. There are none when the server is away
  /// or asks for a password: completion must neither wait nor ask.
  private static func keys(
    beginningWith prefix: String,
    _ words: [String],
    _ environment: [String: String]
  ) async -> [String] {
    let parser = CommandLineParser(commands: CommandTable.all, globals: GlobalFlags.all)
    guard case .run(let command, var flags, let arguments, _)? = try? parser.parse(words),
      (try? GlobalFlags.apply(environment: environment, to: &flags)) != nil
    else { return [] }
    let user = flags["user"]
    guard user.isEmpty || user.contains(":") || !flags["password"].isEmpty else { return [] }
    flags.set("command-timeout", "1s")
    let invocation = Invocation(
      command: command,
      flags: flags,
      arguments: arguments,
      countBeforeDash: nil,
      format: .simple
    )
    var names: [String] = []
    try? await invocation.withConnection { connection in
      for try await entry in TreeLevel(connection, below: RawText.bytes(prefix)) {
        // The answer has a line for each name, with a tab behind it.
        if KeyText.isPlain(entry.name) { names.append(RawText.text(entry.name)) }
        if names.count >= keysMax { break }
      }
    }
    return names
  }
}
