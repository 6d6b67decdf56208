import MartletClient
import MartletCredentials
import MartletEnrollment
import MartletFlags
import MartletServer
import MartletTestSupport
import Testing

/// A member in this process, set up as `martlet init` does.
struct ManagedMember {
  let folder: TestFolder
  let endpoint: String

  /// Runs `body` with a new member, and a client that has its administrator's certificate.
  static func run(_ body: (ManagedMember, Client) async throws -> Void) async throws {
    let folder = try TestFolder()
    let (port, peerPort): (Int, Int) = try (freePort(), freePort())
    let file: String = "\(folder.path)/admin.yaml"
    let arguments: [String] = [
      "init", "--name=a", "--address=127.0.0.1", "--client-port=\(port)", "--peer-port=\(peerPort)",
      "--data-dir=\(folder.path)/data", "--admin-config=\(file)",
    ]
    guard case .serve(let command) = SetupCommand.read(arguments, environment: [:]) else {
      Issue.record("invalid arguments: \(arguments)")
      return
    }
    let configuration: ServerConfiguration =
      try await MemberSetup(command).prepare().configuration.configuration
    let running = try await EmbeddedMember.start(configuration, logger: silentLogger)
    do {
      let admin = try AdminConfig(reading: file)
      let member = ManagedMember(folder: folder, endpoint: "https://127.0.0.1:\(port)")
      try await member.withClient(admin["cacert"], admin["cert"], admin["key"]) { client in
        try await body(member, client)
      }
    } catch {
      await running.stop()
      throw error
    }
    await running.stop()
  }

  /// Runs `body` with a client that has these texts in PEM.
  func withClient(
    _ authorities: String,
    _ certificate: String,
    _ key: String,
    _ body: (Client) async throws -> Void
  ) async throws {
    let files = try TestFolder()
    try files.write(authorities, to: "ca.pem")
    try files.write(certificate, to: "cert.pem")
    try files.write(key, to: "key.pem")
    let tls = ClientConfiguration.TLS(
      authoritiesFile: "\(files.path)/ca.pem",
      certificateFile: "\(files.path)/cert.pem",
      keyFile: "\(files.path)/key.pem"
    )
    try await MartletClientTests.withClient([endpoint], \.tls, tls, body)
    withExtendedLifetime(files) {}
  }
}
