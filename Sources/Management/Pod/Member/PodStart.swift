import Logging
import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletFiles
import MartletFlags
import MartletMember
import MartletMemberFiles
import MartletObjectStore
import MartletPodRules
import MartletRepair

/// Prepares the volume for one `PodAction.Start`. Every step can be repeated after a crash.
struct PodStart: Sendable {
  let command: PodCommand
  let how: PodAction.Start
  let volume: PodVolume
  /// The backup to restore, if `how` asks for that.
  let backupURL: String?
  /// See `SetRecord.originalBackup`.
  let originalBackup: String
  let installation: MemberID?
  /// Whether the previous run was a trial that has passed.
  let followsTrial: Bool
  let logger: Logger

  var files: VolumeFiles { command.files }
  private var keyFile: String { command.server.encryptionKeyFile }

  var disablesBackup: Bool {
    guard let own = try? ObjectStoreURL(command.server.backupURL) else { return false }
    return own == (try? ObjectStoreURL(originalBackup))
  }

  /// Returns the configuration to start the member with.
  func prepare() async throws -> ServerConfiguration {
    rotateKey()
    switch how {
    case .existing:
      guard files.hasData else { throw PodError("the data in \(files.directory) has disappeared") }
      if volume.formerOrdinal != nil { try files.write(volume) }
    case .trial: preconditionFailure("a trial starts no member")
    case .join(let token, let generation):
      guard token.isEmpty != command.isManaged else {
        throw PodError(
          "the running cluster was created with managed=\(!command.isManaged), which cannot be changed"
        )
      }
      try label(generation)
      try await setUp(["join", token])
    case .found(.empty, let generation):
      try label(generation)
      try await setUp(["init"])
    case .found(.backup, let generation):
      if !files.hasData {
        if !followsTrial || !files.staged.hasData { try await stageRestore() }
        try Files.move("\(files.staged.directory)/member", to: "\(files.directory)/member")
        try Files.syncDirectory(files.directory)
      }
      try await setUp(["init", "--keep-data"] + recoveryFlags(for: files))
      try label(generation)
    case .found(.copy, let generation):
      // Without the recovery key: the certificates of a copy must not be valid at its original.
      try await setUp(["init", "--keep-data"])
      try label(generation)
    case .found(.survivor, let generation):
      try await runTool(recoverCommand + ["--yes"])
      try label(generation)
    }
    Files.removeTree(files.staging)
    return try configuration()
  }

  /// The start reports any key that is wrong or damaged.
  func rotateKey() {
    let other: String = command.flags["other-key-file"]
    guard !other.isEmpty, files.hasData else { return }
    do {
      if try DataDirectory.rotateKey(
        path: files.directory,
        from: KeyFile(reading: other),
        to: KeyFile(reading: keyFile)
      ) {
        logger.notice("rotated the encryption key")
      }
    } catch {
      logger.warning("cannot rotate the encryption key", metadata: ["cause": "\(error)"])
    }
  }

  private func label(_ generation: UInt32) throws(FileError) {
    var volume = volume
    volume.installation = installation
    volume.generation = generation
    volume.hasLeft = false
    volume.originalBackup = originalBackup
    try files.write(volume)
  }

  /// Does for a managed member what `martlet init` or `martlet join` does before the start.
  private func setUp(_ words: [String]) async throws {
    guard command.isManaged else { return }
    let flags: [String] =
      command.setupFlags.map { "--\($0.key)=\($0.value)" } + ["--data-dir=\(files.directory)"]
    // The cluster may require a key. As a variable, it is not saved.
    let environment: [String: String] = [PodCommand.variable("encryption-key-file"): keyFile]
    switch SetupCommand.read(words + flags, environment: environment) {
    case .serve(let setup): _ = try await MemberSetup(setup).prepare()
    case .fail(let text, _), .print(let text): throw PodError(text)
    }
  }

  @discardableResult
  func runTool(_ arguments: [String]) async throws -> String {
    try await OfflineTool.run(arguments, keyFile: keyFile, logger: logger)
  }

  func configuration() throws -> ServerConfiguration {
    let saved: SavedSettings? = try SavedSettings.read(dataDirectory: files.directory)
    guard saved != nil || !command.isManaged else {
      throw PodError(
        "the volume has the data of etcd or of a plain cluster. Set managed=false, and delete the pods"
      )
    }
    var configuration = try command.load(saved ?? SavedSettings(dataDirectory: files.directory))
      .configuration
    configuration.runsInPod = true
    if disablesBackup { configuration.backupURL = "" }
    let hasJoined: Bool = if case .join = how { true } else { volume.memberID == volume.id }
    do throws(ConfigurationError) {
      configuration.rootPassword = try rootPassword()
    } catch {
      // A cluster that already has its users does not need the password.
      guard files.hasData || hasJoined else { throw error }
      configuration.rootPasswordProblem = error.message
    }
    guard hasJoined else {
      if !command.isManaged { configuration.initialClusterToken = "\(volume.id)" }
      return configuration
    }
    configuration.admittedID = volume.id.rawValue
    configuration.initialClusterState = .existing
    if KnownMembers(dataDirectory: files.directory) == nil {
      configuration.initialCluster = (0..<SetView.replicasMax)
        .map { "\(command.identity.name(of: $0))=\(command.peerURL(of: $0))" }.joined(
          separator: ","
        )
    }
    return configuration
  }

  func rootPassword() throws(ConfigurationError) -> RootPassword? {
    let path: String = command.flags["root-password-file"]
    return path.isEmpty ? command.server.rootPassword : try RootPassword(file: path)
  }
}
