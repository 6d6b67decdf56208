import ArgumentParser

/// The flag of the commands that can write unencrypted files from encrypted data.
struct PlainTextOption: ParsableArguments {
  @Flag(help: "Write unencrypted files, although the source is encrypted or requires encryption.")
  var unencrypted: Bool = false

  /// Throws if a command that has a key would write a snapshot without the user's consent.
  func checkSnapshot(hasKey: Bool) throws(BadArguments) {
    guard hasKey, !unencrypted else { return }
    throw BadArguments(
      description: "a snapshot file cannot be encrypted; add --unencrypted to write it anyway"
    )
  }
}
