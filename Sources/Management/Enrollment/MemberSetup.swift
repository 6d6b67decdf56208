import Glibc
import MartletBase
package import MartletConfiguration
import MartletCredentials
import MartletCrypto
import MartletFiles
import MartletFlags
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRepair
import MartletReplica
import MartletTLS

/// Prepares the data directory for `martlet init` or `martlet join`, after which the member starts like any other.
///
/// The settings file is written last. A setup that was interrupted before that begins again; afterwards, the same command
/// only restarts the member.
package struct MemberSetup {
  /// A member that is ready to be started.
  package struct Prepared: Sendable {
    package let configuration: LoadedConfiguration
    /// The message to print when the member begins to serve.
    package let summary: String
  }

  /// What `prepare` would do, for `--check`.
  package struct Preview {
    package let configuration: LoadedConfiguration
    package let joins: Bool
    package fileprivate(set) var failures: [any Error] = []
  }

  private let command: SetupCommand
  private let directory: String
  private var files: ManagedFiles { ManagedFiles(dataDirectory: directory) }

  package init(_ command: SetupCommand) {
    self.command = command
    directory = command.dataDirectory
  }

  /// Changes nothing, and contacts no member.
  package func preview() throws -> Preview {
    var (settings, saved) = try plan()
    _ = MachineCheck.adapt(&settings)
    var preview = Preview(
      configuration: try command.configuration(settings),
      joins: saved == nil && !command.isInit
    )
    guard saved == nil else { return preview }
    do {
      try checkNamedFiles(settings)
      try checkAdminFile(settings, Authorities(Authorities.Keys()))
    } catch {
      preview.failures.append(error)
    }
    return preview
  }

  package func prepare() async throws -> Prepared {
    // Before anything is created, so that a mistake leaves no directory behind.
    _ = try command.configuration(plan().settings)
    let isDirectoryNew = !Files.isTaken(directory)
    let lock = try DataDirectory.lock(path: directory)
    defer { lock.close() }
    var (settings, saved) = try plan()
    let warnings = MachineCheck.adapt(&settings)
    do {
      if saved == nil { try await create(&settings) }
    } catch {
      // The directory contains only the lock unless the marker has been written.
      if isDirectoryNew, !StateFile.firstStart.exists(in: directory) {
        Files.removeTree("\(directory)/member")
        rmdir(directory)
      }
      throw error
    }
    var loaded = try command.configuration(settings)
    loaded.notices += warnings
    var file = loaded.configuration.managed?.adminConfigFile ?? ""
    do {
      try writeAdminConfig(loaded.configuration)
    } catch {
      // A home directory that has become unusable must not keep a member with data from restarting.
      // A read replica cannot issue the certificate.
      guard saved?.hasData == true && !command.flags.isSet("admin-config") || error is TLSError
      else { throw error }
      loaded.notices.append(ConfigurationNotice(message: "\(error)", setting: "--admin-config"))
      file = ""
    }
    if let saved, saved != settings { loaded.changedSettings = settings }
    let remark = saved == nil ? MachineCheck.remarkOnChoice(settings) : nil
    let lines = summary(of: loaded.configuration, adminFile: file, isNew: saved == nil)
    let remarks = warnings.map { "Warning: \($0.message)." } + (remark.map { [$0] } ?? [])
    return Prepared(configuration: loaded, summary: (lines + remarks).joined(separator: "\n"))
  }

  private func summary(
    of configuration: ServerConfiguration,
    adminFile file: String,
    isNew: Bool
  ) -> [String] {
    let urls = configuration.advertiseClientURLs.joined(separator: ", ")
    var lines = [
      "Member \(configuration.name) serves at \(urls) with its data in \(directory).",
      file.isEmpty
        ? "To use martletctl on this machine, run `martlet admin-config --data-dir \(ShellText.value(directory, or: "DIRECTORY"))`."
        : "The administrator's credentials are in \(file).",
    ]
    if isNew, command.token == nil {
      lines.append(
        "To add a member, run `martlet join` with a token from `martletctl member invite`."
      )
    }
    return lines
  }

  // MARK: Settings

  /// The settings to run with, and the saved ones if the command restarts a member.
  private func plan() throws -> (settings: SavedSettings, saved: SavedSettings?) {
    let found = SavedSettings(dataDirectory: directory)
    if command.value("data-dir") == nil, !found.hasData {
      try ExistingDirectory.check(command, wouldCreate: directory)
    }
    if command.keepsData, !found.isComplete, StateFile.managed.exists(in: directory) {
      return (try newSettings(), nil)
    }
    guard let saved = try SavedSettings.read(dataDirectory: directory) else {
      try checkForeignFiles()
      return (try newSettings(), nil)
    }
    guard saved.adoptionStage ?? .finished == .finished else {
      throw SetupError(
        "`martlet adopt` is converting the member in \(directory). Start it with its usual command."
      )
    }
    guard try isRestart(of: saved) else { return (try newSettings(), nil) }
    try saved.checkData()
    var settings = saved
    if settings.isDetected("admin-config"), let path = defaultAdminConfig {
      settings.setDetected("admin-config", path)
    }
    settings.set(command.savedValues)
    let name = saved.values["name"] ?? ""
    let url = try saved.peerURL()
    // Another name usually means that the command was meant for another directory.
    guard settings.values["name"] == name else {
      throw SetupError(
        "\(directory) already holds member \(name), and a member keeps its name. Restart it with "
          + "--name \(ShellText.value(name, or: "NAME")). To get a member with another name, join it with another --data-dir, "
          + "and then run `martletctl member remove \(ShellText.argument(name, or: "NAME"))`."
      )
    }
    // A member that has never started can find itself in the cluster only by its peer URL.
    guard try saved.hasData || settings.peerURL() == url else {
      throw SetupError(
        "\(directory) already holds member \(name) with the peer URL \(url). Restart it with "
          + "`martlet --data-dir \(ShellText.value(directory, or: "DIRECTORY"))`, or give another --data-dir."
      )
    }
    return (settings, saved)
  }

  /// Whether `saved` comes from the same command. Settings of another one are replaced if their member has never started.
  private func isRestart(of saved: SavedSettings) throws -> Bool {
    if !command.isInit, command.token == nil { return true }
    let invitedID = saved.values[SetupFlags.invitedID.name]
    if invitedID == command.token?.invitedID { return true }
    guard saved.hasData else { return false }
    if command.keepsData {
      // A member that has joined, and is alone after a recovery.
      try checkKeepingData()
      return true
    }
    let origin =
      invitedID == nil
      ? "`martlet init`" : command.token == nil ? "`martlet join`" : "another token"
    throw SetupError(
      "\(directory) already holds member \(saved.values["name"] ?? ""), which was created with "
        + "\(origin). If that member was removed or replaced, delete the directory or give another "
        + "--data-dir. Otherwise restart it with `martlet --data-dir \(ShellText.value(directory, or: "DIRECTORY"))`."
    )
  }

  private func newSettings() throws -> SavedSettings {
    guard command.isInit || command.token != nil else {
      throw SetupError("\(directory) holds no member, so join needs a token.")
    }
    var settings = SavedSettings(dataDirectory: directory)
    if settings.hasData {
      try checkKeepingData()
    } else if command.keepsData {
      try DataDirectory.refuseUnfinishedRestore(of: directory)
      throw SetupError("--keep-data: \(directory) contains no data to keep. Check --data-dir.")
    }
    settings.values["name"] = LocalMachine.name
    if !command.flags.isSet("address") {
      let address = LocalMachine.address(towards: command.token?.urls.map(\.host) ?? [])
      settings.setDetected("address", address ?? "127.0.0.1")
    }
    if let token = command.token {
      settings.values[SetupFlags.invitedID.name] = token.invitedID
    } else {
      settings.setDetected("admin-config", defaultAdminConfig)
      // The IDs of the cluster and of its first member are derived from it.
      settings.values["initial-cluster-token"] = String(SecretKey.random().fingerprint, radix: 16)
    }
    settings.set(command.savedValues)
    if command.recoversAuthorities, !command.keepsData, command.value("standby-of") == nil {
      throw SetupError(
        "--recovery-key-file needs --keep-data or --standby-of. To set the recovery key of a new "
          + "cluster, run `martletctl authority recovery-key` when it serves."
      )
    }
    if command.value("standby-of") != nil, !command.recoversAuthorities {
      throw SetupError(
        "a managed standby is created with `martlet init --standby-of URL --recovery-key-file FILE`."
      )
    }
    guard command.token != nil || settings.values["admin-config", default: ""] != "" else {
      throw SetupError(
        "there is no home directory for the administrator's credentials. Give --admin-config."
      )
    }
    return settings
  }

  private var defaultAdminConfig: String? {
    AdminConfig.defaultPath(environment: command.environment).map(LocalMachine.absolute)
  }

  /// Throws when the setup would overwrite files that no earlier attempt has written.
  private func checkForeignFiles() throws(SetupError) {
    let settings = SavedSettings(dataDirectory: directory)
    guard !StateFile.firstStart.exists(in: directory) else { return }
    for path in [settings.path, files.directory] where Files.isTaken(path) {
      throw SetupError("\(path) already exists, and was left unchanged. Give another --data-dir.")
    }
  }

  private func checkKeepingData() throws(SetupError) {
    guard command.keepsData else {
      let hint = command.token == nil ? " If it is a restored snapshot, add --keep-data." : ""
      throw SetupError(
        "\(directory) already contains data, which was left unchanged. Give another --data-dir.\(hint)"
      )
    }
    let members = KnownMembers(dataDirectory: directory)?.table.members.count ?? 1
    guard members == 1, !DataDirectory.belongsToEtcd(path: directory) else {
      throw SetupError(
        "--keep-data needs the directory of a single-member Martlet cluster. Save a snapshot, and "
          + "restore it with `martletutl snapshot restore`. If the other members are lost, run "
          + "`martletutl recover` instead."
      )
    }
  }

  // MARK: Files

  /// Generates or fetches the authorities, and completes the settings with the values from the
  /// cluster.
  private func create(_ settings: inout SavedSettings) async throws {
    let resolved = try command.configuration(settings).configuration.resolve()
    // A missing file or a port that is in use must be found before the token is redeemed.
    try checkNamedFiles(settings)
    // The client port is released at once, since an address in the token may refer to that port.
    try await AddressProbe(listeningOn: resolved.clientListeners).close()
    let probe = try await AddressProbe(listeningOn: resolved.peerListeners)
    let credentials: AuthorityFile
    do {
      credentials = try await fetchAuthorities(&settings, probe: probe.bytes)
      await probe.close()
    } catch {
      await probe.close()
      throw error
    }
    try checkAdminFile(settings, credentials.authorities)
    try StateFile.firstStart.set(true, in: directory)
    // The settings of an earlier attempt must not be found together with the new authorities.
    if Files.exists(settings.path) { try Files.remove(settings.path) }
    try credentials.write(to: files)
    try settings.write()
  }

  private func checkNamedFiles(_ settings: SavedSettings) throws(SetupError) {
    for (name, text) in settings.values.sorted(by: <) where name.hasSuffix("-file") {
      for path in SetupFlags.paths(in: text, of: name) where !path.isEmpty && !Files.exists(path) {
        throw SetupError("--\(name): \(path) does not exist.")
      }
    }
  }

  private func checkAdminFile(_ settings: SavedSettings, _ authorities: Authorities) throws {
    // With a recovery key, a file that the operator has named is checked once the authorities are known.
    if command.token == nil, !command.recoversAuthorities || settings.isDetected("admin-config"),
      let path = settings.values["admin-config"]
    {
      try AdminFile(path: path, authorities: authorities, dataDirectory: directory)
        .checkIsUsable()
    }
  }

  private func fetchAuthorities(
    _ settings: inout SavedSettings,
    probe: [UInt8]
  ) async throws -> AuthorityFile {
    // With a recovery key, these serve only until `FirstStart` has read the data.
    guard let token = command.token else {
      return AuthorityFile(Authorities(try Authorities.Keys()))
    }
    let request = try CertificateRequest(hosts: settings.addresses().map(\.host))
    let name = settings.values["name"] ?? ""
    let response = try await JoinClient(token: token).join(
      Martletpb.JoinRequest(
        secret: token.secret,
        name: name,
        peerURL: try settings.peerURL(),
        probe: probe,
        credentials: request.message,
        hasEncryptionKey: try !command.configuration(settings).configuration.encryptionKeyFile
          .isEmpty
      )
    )
    // Only this member's name matters here, and others may have none yet.
    settings.values["initial-cluster"] = response.members.flatMap { member in
      member.peerURLs.map {
        "\(member.id == response.memberID ? name : "\(MemberID(member.id))")=\($0)"
      }
    }.joined(separator: ",")
    settings.values["initial-cluster-state"] = "existing"
    settings.values[SetupFlags.certificateValidity.name] =
      GoDuration.text(.seconds(response.certificateSeconds))
    guard let credentials = response.credentials else { throw SetupError(UpgradePath.lowLevel) }
    return try request.completed(by: credentials)
  }

  private func writeAdminConfig(_ configuration: ServerConfiguration) throws {
    // `FirstStart` writes it when it has recovered the authorities.
    guard let managed = configuration.managed,
      !SavedSettings(dataDirectory: directory).isRecovering(managed)
    else { return }
    try ManagedCertificates(managed, files: files, name: configuration.name)
      .ensureAdminConfig(endpoints: configuration.advertiseClientURLs)
  }
}
