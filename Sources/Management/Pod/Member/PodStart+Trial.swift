import MartletBase
import MartletConfiguration
import MartletCrypto
import MartletEnrollment
import MartletFiles
import MartletFlags
import MartletInternalProto
import MartletJSON
import MartletMemberFiles
import MartletPodRules
import MartletProto
import MartletReplica

// The part of a recovery that comes before the claim of a generation, and that the other pods do not notice.
extension PodStart {
  func trial(of source: SetRecord.Source) async throws -> SetRecord.Response {
    rotateKey()
    _ = try rootPassword()
    _ = try files.keyring?.keyFile()
    _ = try command.server.resolve()
    switch source {
    case .empty: return .unusable
    case .backup:
      try await stageRestore()
      return .unusable
    case .survivor:
      _ = try configuration()
      return try await examine(recoverCommand + ["--dry-run"])
    case .copy:
      return try await staging { try await examine(["detach", "--from=\(files.directory)"] + $0) }
    }
  }

  /// The pods have already agreed that their cluster has no quorum.
  var recoverCommand: [String] {
    ["recover", "--skip-peer-check", "--data-dir=\(files.directory)"]
  }

  private struct LogEnd: Decodable {
    let lastTerm: UInt64
    let lastIndex: UInt64
    let suspect: Bool?
  }

  /// Runs a command on the volume's data that reports the end of its log.
  private func examine(_ arguments: [String]) async throws -> SetRecord.Response {
    if DataDirectory.belongsToEtcd(path: files.directory) {
      try await runTool(["migrate", "take-over", "--data-dir=\(files.directory)"])
    }
    let output: String = try await runTool(arguments + ["--write-out=json"])
    // Notes may precede and follow the result.
    let fields: Substring = output.split(separator: "{").last?.prefix { $0 != "}" } ?? ""
    guard let end = try? JSONDocument.decode(LogEnd.self, from: "{\(fields)}".utf8) else {
      throw PodError("unexpected output of martletutl: \(output)")
    }
    return .survivor(term: end.suspect == true ? 0 : end.lastTerm, index: end.lastIndex)
  }

  /// Restores the backup or the snapshot to `VolumeFiles.staged`.
  func stageRestore() async throws {
    guard let backupURL else { throw PodError("no backup is known; set restoreFrom to its URL") }
    do {
      try await staging {
        try await runTool(restoreCommand(backupURL) + $0)
        _ = try recoveryFlags(for: files.staged)
      }
    } catch {
      throw PodError("cannot restore \(backupURL) (restoreFrom selects another source): \(error)")
    }
  }

  private func restoreCommand(_ source: String) -> [String] {
    guard !source.hasPrefix("/") else { return ["snapshot", "restore", source] }
    var arguments: [String] = [
      "backup", "restore", "--from=\(source)", "--temp-dir=\(files.staging)",
    ]
    let keys: [String] = command.server.backupKeyFiles
    if !keys.isEmpty { arguments.append("--backup-key-file=\(keys.joined(separator: ","))") }
    if command.server.backupUsesInstanceRole { arguments.append("--backup-instance-role") }
    return arguments
  }

  /// `body` gets martletutl's flags for the only member of a new cluster in `VolumeFiles.staged`.
  private func staging<Value>(_ body: ([String]) async throws -> Value) async throws -> Value {
    let name = command.identity.name
    let url = command.peerURL(of: command.identity.ordinal)
    Files.removeTree(files.staging)
    try Files.createDirectories(files.staging)
    do {
      // Two copies have the same volume ID, so the token is random.
      return try await body([
        "--data-dir=\(files.staged.directory)", "--name=\(name)",
        "--initial-cluster=\(name)=\(url)",
        "--initial-advertise-peer-urls=\(url)",
        "--initial-cluster-token=\(UInt64.random(in: 0 ... .max))",
      ])
    } catch {
      Files.removeTree(files.staging)
      throw error
    }
  }

  /// The flags with which `martlet init` keeps the authorities in restored data. Throws if the pod's key does not open them.
  func recoveryFlags(for restored: VolumeFiles) throws -> [String] {
    let path: String = command.flags["recovery-key-file"]
    guard !path.isEmpty, let state = try restored.tables().credentials.authorities else {
      return []
    }
    do {
      try Registrar.check(recoveryKey: KeyFile(reading: path).key.bytes, opens: state)
    } catch {
      throw PodError(
        "\(error). For new authorities, remove the value recoveryKey, and delete the pods"
      )
    }
    return ["--recovery-key-file=\(path)"]
  }
}
