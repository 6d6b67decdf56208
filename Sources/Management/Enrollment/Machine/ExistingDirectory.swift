import MartletBase
import MartletConfiguration
import MartletFiles
import MartletFlags

/// Finds the data directory of an earlier `martlet init` or `martlet join`. The default directory depends on the host name,
/// so the same command would otherwise create an empty cluster after the machine has been renamed.
enum ExistingDirectory {
  private static let candidatesMax = 256

  /// The directories in the working directory that have a default name and hold a managed member's data.
  static func all() -> [SavedSettings] {
    let names = ((try? Files.list(".")) ?? []).filter { $0.hasSuffix(".etcd") }.sorted()
    return names.prefix(candidatesMax).compactMap { try? SavedSettings.read(dataDirectory: $0) }
      .filter(\.hasData)
  }

  /// Throws if `command`, which has no `--data-dir`, has probably been run here before under another host name.
  static func check(_ command: SetupCommand, wouldCreate directory: String) throws(SetupError) {
    // With a name of its own, `init` may be meant to create a second cluster.
    guard command.token != nil || command.value("name") == nil else { return }
    let earlier = all().first { $0.values[SetupFlags.invitedID.name] == command.token?.invitedID }
    guard let earlier else { return }
    let path = LocalMachine.absolute(earlier.dataDirectory)
    throw SetupError(
      "\(path) already holds member \(earlier.values["name"] ?? ""); the host name may have changed "
        + "since. Restart that member with `martlet --data-dir \(ShellText.value(path, or: "DIRECTORY"))`."
        + (command.token == nil
          ? " To create a second cluster, add --data-dir \(ShellText.value(directory, or: "DIRECTORY"))."
          : "")
    )
  }
}
