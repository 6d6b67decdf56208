import Glibc
import MartletBase
import MartletConfiguration
import MartletCredentials
import MartletFiles
import MartletFlags
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRepair
import MartletReplica
import MartletTLS

/// Writes the files of `martlet adopt`. It takes no lock and leaves the member's data alone, so the member keeps running, and
/// a mistake costs no downtime. The settings file is written last; until then, the directory starts as before.
struct AdoptionSetup {
  private let command: AdoptCommand
  let directory: String
  let own: Member
  let table: MemberTable
  /// Nil unless an earlier `martlet adopt` has completed.
  let saved: SavedSettings?

  var files: ManagedFiles { ManagedFiles(dataDirectory: directory) }

  init(_ command: AdoptCommand) throws {
    self.command = command
    directory = command.flags["data-dir"]
    var info = stat()
    guard stat(directory, &info) != 0 || info.st_uid == geteuid() else {
      throw SetupError(
        "run this command as the owner of \(directory), or the member could not read its new files."
      )
    }
    guard !DataDirectory.belongsToEtcd(path: directory) else {
      throw SetupError("\(directory) is etcd's. Start Martlet on it first, with etcd's flags.")
    }
    guard let identity = try DataDirectory.identity(at: directory), !identity.isStandby,
      let known = KnownMembers(dataDirectory: directory), let own = known.table[known.memberID],
      own.isStarted
    else {
      throw SetupError(
        "\(directory) is not the data directory of a cluster member that has run with this release. "
          + "Check --data-dir."
      )
    }
    self.own = own
    table = known.table
    saved = try SavedSettings.read(dataDirectory: directory)
    guard saved == nil || saved?.adoptionStage != nil else {
      throw SetupError("member \(own.name) is already managed.")
    }
  }

  /// Returns the message for the operator.
  func prepare() async throws -> String {
    guard saved?.adoptionStage?.keepsOldAccess != false else { return try await finish() }
    var settings: SavedSettings = try saved ?? newSettings()
    var given: [String: String] = command.flags.savedForm
    given["finish"] = nil
    try AdoptionPlan(own, in: table).apply(given, to: &settings)
    let credentials: AuthorityFile? = try await newAuthorities(&settings)
    let adminFile: String = settings.values["admin-config"] ?? ""
    if !adminFile.isEmpty {
      let authorities = try (credentials ?? AuthorityFile(reading: files)).authorities
      try AdminFile(path: adminFile, authorities: authorities, dataDirectory: directory)
        .checkIsUsable()
    }
    if let credentials {
      try StateFile.adopting.set(true, in: directory)
      // The settings of an earlier attempt must not be found together with the new authorities.
      if Files.exists(settings.path) { try Files.remove(settings.path) }
      try Files.syncDirectory(directory)
      Files.removeTree(files.directory)
      try credentials.write(to: files)
    }
    if settings != saved || credentials != nil { try settings.write() }
    guard settings.adoptionStage == .prepared || settings != saved else {
      return "Member \(own.name) is already adopted. `martletctl status` prints the next step."
    }
    let writesFile: Bool = !adminFile.isEmpty && settings.adoptionStage == .prepared
    return "Restart member \(own.name) with its usual command. "
      + (writesFile ? "It writes the administrator's credentials to \(adminFile). " : "")
      + "Then run `martletctl status`."
  }

  private func newSettings() throws(SetupError) -> SavedSettings {
    var settings = SavedSettings(dataDirectory: directory)
    for path in [settings.path, files.directory]
    where Files.isTaken(path) && !StateFile.adopting.exists(in: directory) {
      throw SetupError("\(path) already exists, and was left unchanged. Move it elsewhere.")
    }
    if command.token == nil {
      let path: String? = AdminConfig.defaultPath(environment: command.environment)
      guard path != nil || command.flags.isSet("admin-config") else {
        throw SetupError(
          "there is no home directory for the administrator's credentials. Give --admin-config."
        )
      }
      settings.setDetected("admin-config", path.map(LocalMachine.absolute))
    }
    return settings
  }

  /// Nil if the member keeps those of an earlier attempt, which the log may already have.
  private func newAuthorities(_ settings: inout SavedSettings) async throws -> AuthorityFile? {
    guard let token = command.token else {
      guard saved == nil else { return nil }
      guard !own.isLearner else { throw SetupError("the first adopted member must be a voter.") }
      return AuthorityFile(Authorities(try Authorities.Keys()))
    }
    if saved != nil {
      let certificate: String = try AuthorityFile(reading: files).authorities.trustedClients
      let fingerprint = try? CertificateAuthority.fingerprint(ofCertificate: certificate)
      if fingerprint == token.fingerprint { return nil }
      guard settings.adoptionStage == .prepared else {
        throw SetupError(
          "member \(own.name) is already adopted, and the token is another cluster's."
        )
      }
    }
    let request = try CertificateRequest(hosts: settings.addresses().map(\.host))
    let message = Martletpb.JoinRequest(
      secret: token.secret,
      name: own.name,
      credentials: request.message,
      adoptedID: own.id.rawValue
    )
    let response: Martletpb.JoinResponse = try await JoinClient(token: token).join(message)
    settings.values[SetupFlags.invitedID.name] = token.invitedID
    settings.values[SetupFlags.certificateValidity.name] =
      GoDuration.text(.seconds(response.certificateSeconds))
    if settings.isDetected("admin-config") { settings.setDetected("admin-config", nil) }
    return try request.completed(by: response.credentials ?? .init())
  }
}
