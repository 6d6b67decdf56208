import Foundation
import MartletClient
import MartletTestSupport
import Testing

/// A client that renews its own certificate.
@Suite(.realTime, .tags(.cluster, .timers))
struct RenewalTests {
  /// Writes the files of a new user `app`, who has no role.
  private func issue(_ admin: Client, ttl: Duration? = nil) async throws -> TestFolder {
    let key = try ClusterCredentials.KeyPair()
    try await admin.auth.addUser("app", password: nil)
    let issued = try await admin.credentials.issueCertificate(
      for: "app",
      publicKey: key.publicKey,
      ttl: ttl,
      isRenewable: true
    )
    let files = try TestFolder()
    try files.write(issued.authorities, to: "ca.pem")
    try files.write(issued.certificate, to: "app.pem")
    try files.write(key.privateKey, to: "app-key.pem")
    return files
  }

  private func records(_ admin: Client) async throws -> [ClusterCredentials.Certificate] {
    try await admin.credentials.certificates().filter { $0.user == "app" }
  }

  @Test func theClientRenewsItsCertificateAfterHalfOfItsLifetime() async throws {
    try await ManagedMember.run { member, admin in
      let files: TestFolder = try await issue(admin, ttl: .seconds(16))
      let first = try #require(try await records(admin).first)
      let client: Client = try GuideSamples.renewing([member.endpoint], files.path)
      try await eventually { try await records(admin).first?.expires != first.expires }
      let renewed = try await records(admin)
      #expect(renewed.map { $0.expires.timeIntervalSince($0.issued.time) } == [16])
      #expect(renewed.map { $0.serial.prefix(16) } == [first.serial.prefix(16)])
      try await eventually {
        try await client.credentials.renewCertificate().expires > first.expires
      }
      await client.close()
      withExtendedLifetime(files) {}
    }
  }

  @Test func aStartingClientFollowsARotation() async throws {
    try await ManagedMember.run { member, admin in
      let files: TestFolder = try await issue(admin)
      try await admin.credentials.rotateAuthorities()
      try await eventually { try await admin.credentials.authorityStatus().activeGeneration == 2 }
      let authority: String = try await admin.credentials.authorityStatus().generations[1]
        .clientCertificate
      let client: Client = try GuideSamples.renewing([member.endpoint], files.path)
      try await eventually { try await records(admin).map(\.generation) == [2] }
      try await eventually {
        try String(contentsOfFile: "\(files.path)/ca.pem", encoding: .utf8).contains(authority)
      }
      await client.close()
    }
  }

  @Test func settingsThatAllowNoRenewalAreRejected() async throws {
    var configuration = ClientConfiguration(endpoints: ["https://127.0.0.1:1"])
    configuration.tls = .init()
    configuration.tls?.renewsCertificate = true
    let missing = #expect(throws: ClientError.self) { try Client(configuration) }
    #expect(missing?.message.contains("certificateFile") == true)
    configuration.tls?.certificateFile = "app.pem"
    configuration.tls?.skipsVerification = true
    let unverified = #expect(throws: ClientError.self) { try Client(configuration) }
    #expect(unverified?.message.contains("verified") == true)
  }
}
