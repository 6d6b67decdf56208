import MartletConfiguration
package import MartletFlags

/// The command line of `martlet adopt`.
package struct AdoptCommand: Sendable {
  /// Nil for the first member, and with `--finish`.
  let token: JoinToken?
  let flags: FlagValues
  let environment: [String: String]

  private static let ownFlags: [Flag] = [
    Flag("data-dir", .string, "", "Path to the data directory of the member."),
    Flag(
      "finish",
      .bool,
      "false",
      "End the old access at the next start, and enable authentication. All members must have been "
        + "adopted, and be running."
    ),
    Flag(
      "client-port",
      .string,
      "",
      "Port for clients with managed certificates. Default: the present port, unless that has TLS."
    ),
    Flag(
      "address",
      .list,
      "",
      "Host name or IP address for clients (HOST or HOST:PORT), besides that of the peer URL. May be "
        + "repeated. Default: those of the advertised client URLs."
    ),
    Flag(
      "admin-config",
      .string,
      "",
      "File to write an administrator's credentials to. Default: ~/.config/martlet/config.yaml for "
        + "the first member, none for the others."
    ),
    SetupFlags.certificateValidity,
  ]

  private static var help: String {
    let paragraphs: [String] = ownFlags.map {
      HelpLayout.paragraph($0, mark: "", showsDefault: true)
    }
    return """
      Usage: martlet adopt --data-dir DIR [flags]        For the first member
             martlet adopt TOKEN --data-dir DIR [flags]  For each other member
             martlet adopt --finish --data-dir DIR       For each member, when all are adopted

      Convert a cluster with etcd's flags to one like that of `martlet init`, one member at a time.
      The member may be running; restart it afterwards with its usual command. Existing clients keep
      working until --finish. `martletctl member invite` prints a token, and `martletctl status` the
      next step.

      Flags:
      \(paragraphs.joined(separator: "\n"))
      """
  }

  /// `arguments` follow the name of the command.
  package static func run(
    _ arguments: [String],
    environment: [String: String]
  ) async -> CommandOutcome<Never> {
    do {
      let definitions: [Flag] = ownFlags + FlagTable.definitions.filter { $0.name == "help" }
      let (flags, words) = try SetupCommand.parse(arguments, definitions)
      if flags.isSet("help") { return .print(help) }
      try check(flags, words)
      let token: JoinToken? = try words.first.map { try JoinToken($0) }
      let setup = try AdoptionSetup(Self(token: token, flags: flags, environment: environment))
      return .print(try await flags.bool("finish") ? setup.finish() : setup.prepare())
    } catch let error as FlagError {
      return .fail("martlet: \(error)\nSee 'martlet adopt --help'.", exitCode: 2)
    } catch {
      return .fail("martlet: \(error)", exitCode: 1)
    }
  }

  private static func check(_ flags: FlagValues, _ words: [String]) throws(FlagError) {
    guard !flags["data-dir"].isEmpty, words.count <= 1 else {
      throw FlagError("adopt needs --data-dir, and takes at most one argument, the token.")
    }
    guard !flags.bool("finish") || (words.isEmpty && flags.savedForm.count == 1) else {
      throw FlagError("--finish takes only --data-dir.")
    }
    guard words.isEmpty || !flags.isSet(SetupFlags.certificateValidity.name) else {
      throw FlagError("--certificate-validity is for the first member; the others inherit it.")
    }
    for (name, text) in flags.given where text.contains(where: \.isNewline) {
      throw FlagError("--\(name): the value contains a line break.")
    }
  }
}
