import ArgumentParser
import MartletMemberFiles

/// The flag of every command that reads or creates a member's files.
struct KeyOptions: ParsableArguments {
  @Option(help: "The file with the member's key for encryption at rest.")
  var encryptionKeyFile: String?

  /// Reads the key, if one is given. An empty path is an error, so that an unset shell variable does not leave data
  /// unencrypted.
  func keyring() throws -> Keyring? {
    guard let encryptionKeyFile else { return nil }
    let keyring = Keyring(path: encryptionKeyFile)
    if let warning = try keyring.keyFile().warning { Output.note("warning: \(warning)") }
    return keyring
  }
}

struct KeyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "key",
    abstract: "Generate and rotate keys for encryption at rest.",
    subcommands: [Generate.self, Rotate.self]
  )

  struct Generate: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Write a new random key to a file.",
      usage: "martletutl key generate <filename>",
      discussion: "Only its owner can read the file. An existing file is never overwritten."
    )

    @OptionGroup var file: FileArgument
    @OptionGroup var output: OutputOptions

    func validate() throws { try file.check(for: "key generate") }

    func run() throws {
      let format = try output.format()
      try KeyFile.generate(at: file.path)
      Output.print(
        [Figure("file", "File", "file", .text(file.path))],
        as: format,
        simple:
          "wrote a new key to \(file.path); keep a copy, because the data cannot be read without it"
      )
    }
  }

  struct Rotate: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Replace the key of an encrypted data directory.",
      discussion: """
        Encrypts the member's data key with the new key; the data is not rewritten. The member may \
        be running, and needs the new key at its next start. If the command is interrupted, run it \
        again.
        """
    )

    @Option(help: "The member's data directory.")
    var dataDir: String

    @Option(help: "The file with the current key.")
    var encryptionKeyFile: String

    @Option(help: "The file with the new key.")
    var newKeyFile: String

    @OptionGroup var output: OutputOptions

    func run() throws {
      let format = try output.format()
      let old = try KeyFile(reading: encryptionKeyFile)
      let new = try KeyFile(reading: newKeyFile)
      if let warning = new.warning { Output.note("warning: \(warning)") }
      let isChanged = try DataDirectory.rotateKey(path: dataDir, from: old, to: new)
      Output.print(
        [Figure("changed", "Changed", "changed", .flag(isChanged))],
        as: format,
        simple: "\(dataDir) \(isChanged ? "now" : "already") uses the key in \(newKeyFile)"
      )
    }
  }
}
