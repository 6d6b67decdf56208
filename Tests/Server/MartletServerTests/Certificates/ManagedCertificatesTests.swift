import Glibc
import MartletCredentials
import MartletEnrollment
import MartletFiles
import MartletProto
import MartletServer
import MartletTLS
import MartletTestSupport
import Testing

@Suite("The certificates of a managed member", .tags(.threads))
struct ManagedCertificatesTests {
  private static let day = 86_400
  private let folder: TemporaryFolder
  private let files: ManagedFiles
  private let now = WallClock.seconds()
  private var adminPath: String { "\(folder.path)/home/config.yaml" }

  init() throws {
    folder = try TemporaryFolder()
    files = ManagedFiles(dataDirectory: folder.path)
    for pair in [files.peerAuthority, files.clientAuthority] { try replaceAuthority(pair) }
  }

  private func replaceAuthority(_ pair: ManagedFiles.Pair) throws {
    try CertificateAuthority.generate(name: "test")
      .write(certificateFile: pair.certificate, keyFile: pair.key)
  }

  /// Valid for ten days.
  private func certificates(hosts: [String] = ["a.example", "10.0.0.1"]) -> ManagedCertificates {
    let settings = ManagedSettings(
      hosts: hosts,
      certificateValidity: .seconds(10 * Self.day),
      adminConfigFile: adminPath
    )
    return ManagedCertificates(settings, files: files, name: "a")
  }

  private func server() throws -> CertifiedKey {
    try CertifiedKey(certificateFile: files.server.certificate, keyFile: files.server.key)
  }

  private func write(_ text: String, to path: String) throws {
    try Files.createDirectories(Files.parent(of: path))
    let file = try AtomicFile(path, suffix: ".test")
    try file.temporary.write(Array(text.utf8))
    try file.commit()
  }

  private func mode(_ path: String) -> mode_t {
    var status = stat()
    return lstat(path, &status) == 0 ? status.st_mode & 0o777 : 0
  }

  @Test(
    "a renewal is due at half the validity and after a jump of the clock, and keeps the key",
    arguments: [
      (0, false), (-600, false), (5 * day - 1, false), (5 * day, true), (400 * day, true),
      (-2 * day, true),
    ]
  )
  func renewal(elapsed: Int, isDue: Bool) throws {
    try certificates().ensure(now: now)
    let first = try server()
    try certificates().ensure(now: now + elapsed)
    let second = try server()
    #expect(second.summary.notAfter == now + (isDue ? elapsed : 0) + 10 * Self.day)
    #expect(second.key == first.key && mode(files.server.key) == 0o600)
  }

  @Test func changedHostsAreCertified() throws {
    try certificates().ensure()
    try certificates(hosts: ["b.example."]).ensure()
    let hosts = try server().summary.hosts
    #expect(["b.example", "localhost", "127.0.0.1", "::1"].allSatisfy(hosts.cover))
    #expect(!hosts.cover("a.example") && !hosts.cover("10.0.0.1"))
  }

  @Test func damagedFilesAreReplaced() throws {
    let foreignKey = try GeneratedKey().privateKey
    let damages: [() throws -> Void] = [
      { try Files.remove(files.server.certificate) }, { try Files.remove(files.server.key) },
      { try write("", to: files.server.certificate) }, { try write("text", to: files.server.key) },
      // As after a kill between the two files of a new key.
      { try write(foreignKey, to: files.server.key) },
      { try replaceAuthority(files.clientAuthority) },
    ]
    try certificates().ensure()
    for damage in damages {
      let old = try server()
      try damage()
      try certificates().ensure()
      #expect(try server().certificate != old.certificate)
    }
  }

  @Test func aMemberThatCannotWritePresentsRenewedCertificates() throws {
    try certificates().ensure(now: now - 20 * Self.day)
    let expired = try server()
    // A directory in the place of the temporary file makes every write fail.
    try Files.createDirectories(files.server.certificate + ".tmp")
    let log = LogLines()
    let renewer = try CertificateRenewer(certificates(), logger: log.logger)
    var settings = TLSSettings(certificateFile: files.server.certificate, keyFile: files.server.key)
    settings.authoritiesFile = files.clientAuthority.certificate
    let tls = try ServerTLS(settings, logger: log.logger)
    let expiry = CertificateExpiry(client: tls, peer: nil, peerDialing: nil, renewer: renewer)
    #expect(expiry.reports.map(\.needsAttention) == [true, false])

    try renewer.supply(tls)
    #expect(expiry.reports.map(\.needsAttention) == [false, false])
    #expect(expiry.reports.map(\.renewsItself) == [true, false])
    #expect(log.containing("failed to save a certificate").count == 1)
    #expect(!renewer.renew(now: now + Self.day) && renewer.renew(now: now + 6 * Self.day))
    #expect(try server() == expired)

    try write(expired.certificate + "\n", to: files.server.certificate)
    #expect(tls.reloadIfChanged() == .reloaded)
    #expect(expiry.reports.first?.expires == Int64(now + 16 * Self.day))
  }

  @Test func theAdministratorsFileIsRenewedWithItsSettings() throws {
    #expect(try !certificates().renewAdminConfig(now: now) && !Files.exists(adminPath))
    try certificates().ensureAdminConfig(endpoints: ["https://[::1]:1"])
    let first = try AdminConfig(reading: adminPath)
    #expect(mode(adminPath) == 0o600 && first.identity?.summary.commonName == "root")
    try write(first.text + "password: 'ü \"a\\b\": #'\n", to: adminPath + ".target")
    try Files.remove(adminPath)
    try #require(symlink(adminPath + ".target", adminPath) == 0)

    try certificates().ensureAdminConfig(endpoints: ["https://b:2", "https://[::1]:1"])
    #expect(try !certificates().renewAdminConfig(now: now + 180 * Self.day))
    #expect(try AdminConfig(reading: adminPath).identity == first.identity)
    #expect(try certificates().renewAdminConfig(now: now + 185 * Self.day))
    let renewed = try AdminConfig(reading: adminPath + ".target")
    #expect(renewed.identity?.summary.notAfter == now + (185 + 365) * Self.day)
    #expect(renewed["endpoints"] == "https://[::1]:1,https://b:2")
    #expect(renewed["password"] == "ü \"a\\b\": #")
  }

  @Test func theEndpointsFollowTheMembersAndKeepTheUsersChanges() throws {
    try certificates().ensureAdminConfig(endpoints: ["a"])
    try certificates().updateAdminConfig(memberURLs: ["a", "b", "c"])
    var config = try AdminConfig(reading: adminPath)
    #expect(config["endpoints"] == "a,b,c")
    config["endpoints"] = "gateway,b,c"
    try write(config.text, to: adminPath)
    try certificates().ensureAdminConfig(endpoints: ["a"])
    try certificates().updateAdminConfig(memberURLs: ["a", "c", "d", "d"])
    #expect(try AdminConfig(reading: adminPath)["endpoints"] == "gateway,c,d")
    try Files.remove(adminPath)
    try certificates().updateAdminConfig(memberURLs: ["a"])
    #expect(!Files.exists(adminPath))
  }

  @Test func otherFilesAreNeverOverwritten() throws {
    try certificates().ensureAdminConfig(endpoints: ["https://a:1"])
    let foreign = try AdminConfig(reading: adminPath)
    try replaceAuthority(files.clientAuthority)
    let pair = files.clientAuthority
    let authority = try CertificateAuthority(certificateFile: pair.certificate, keyFile: pair.key)
    let alice = try authority.issue(name: "alice", purposes: [.client], validity: .seconds(60))
    var users = AdminConfig()
    users["cacert"] = authority.certificate
    users["cert"] = alice.certificate
    users["key"] = alice.key
    let cases = [
      (foreign.text, "another cluster"), (users.text, "no certificate of the user root"),
      ("endpoints: a\n", "other content"), ("# notes\n", "other content"), ("[", "other content"),
    ]
    for (text, reason) in cases {
      try write(text, to: adminPath)
      let error = #expect(throws: AdminConfig.Failure.self) {
        try certificates().ensureAdminConfig(endpoints: ["https://a:1"])
      }
      #expect(error?.description.contains(reason) == true)
      #expect(try !certificates().renewAdminConfig(now: now + 400 * Self.day))
      #expect(try Files.read(adminPath, bytesMax: 1 << 20) == Array(text.utf8))
    }
  }

  @Test func theDefaultPathFollowsTheBaseDirectorySpecification() {
    let path = AdminConfig.defaultPath
    #expect(path(["HOME": "/h", "XDG_CONFIG_HOME": "/x"]) == "/x/martlet/config.yaml")
    #expect(path(["HOME": "/h", "XDG_CONFIG_HOME": "x"]) == "/h/.config/martlet/config.yaml")
    #expect(path(["HOME": ""]) == nil)
  }
}
