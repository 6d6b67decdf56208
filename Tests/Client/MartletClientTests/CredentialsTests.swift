import Foundation
import MartletClient
import MartletTestSupport
import Testing

@Suite(.realTime, .tags(.cluster, .timers))
struct CredentialsTests {
  private typealias KeyPair = ClusterCredentials.KeyPair
  private typealias RecoveryKey = ClusterCredentials.RecoveryKey

  @Test func aCertificateIsIssuedListedAndRevoked() async throws {
    try await ManagedMember.run { member, admin in
      let key = try KeyPair()
      await expectFailure(.userNotFound, .refused) {
        _ = try await admin.credentials.issueCertificate(for: "app", publicKey: key.publicKey)
      }
      try await admin.auth.addUser("app", password: nil)
      let issued = try await admin.credentials
        .issueCertificate(for: "app", publicKey: key.publicKey, ttl: .seconds(86_400))
      #expect(abs(issued.expires.timeIntervalSinceNow - 86_400) < 3600)
      let serial: String = try #require(issued.serial)
      let all = try await admin.credentials.certificates()
      let record = try #require(all.first { $0.serial == serial })
      #expect(record.user == "app" && record.generation == 1 && record.expires == issued.expires)
      #expect(record.issued.principal?.user == "root" && record.revoked == nil)

      try await member.withClient(issued.authorities, issued.certificate, key.privateKey) { app in
        await expectFailure(.permissionDenied) { _ = try await app.credentials.certificates() }
        let selections: [ClusterCredentials.Selection] = [
          .certificate(serial: serial), .certificates(of: "app"),
          try .certificate(pem: key.privateKey + issued.certificate),
        ]
        for selection in selections {
          let preview = try await admin.credentials.revoke(selection, isDryRun: true)
          #expect(preview.certificates.map(\.serial) == [serial] && !preview.includesCaller)
        }
        #expect(try await admin.credentials.certificates().contains(record))
        _ = try await app.cluster.members()

        try await admin.credentials.revoke(.certificate(serial: serial))
        let cluster: Cluster = app.cluster.withDeadline(.milliseconds(500))
        try await eventually { (try? await cluster.members()) == nil }
      }
      let revoked = try await admin.credentials.certificates().first { $0.serial == serial }
      #expect(revoked?.revoked?.principal?.user == "root")
    }
  }

  @Test func tokensAreIssuedListedAndRevoked() async throws {
    try await ManagedMember.run { _, admin in
      let credentials: ClusterCredentials = admin.credentials
      let voter = try await credentials.invite()
      let replica = try await credentials.invite(ttl: .seconds(7200), isReadReplica: true)
      #expect(!voter.token.isEmpty && !"\(voter)".contains(voter.token))
      let tokens: [ClusterCredentials.Token] = try await credentials.tokens()
      #expect(tokens.map(\.id) == [voter.id, replica.id])
      #expect(tokens.map(\.isReadReplica) == [false, true])
      #expect(tokens.map { $0.expires.timeIntervalSince($0.issued.time) } == [3600, 7200])

      let own = try await credentials.revoke(.certificates(of: "root"), isDryRun: true)
      #expect(own.includesCaller && own.tokens.count == 2)
      let first = try await credentials.revoke(.token(try #require(voter.id)))
      #expect(first.tokens.map(\.id) == [voter.id])
      #expect(try await credentials.revoke(.allTokens).tokens.map(\.id) == [replica.id])
      #expect(try await credentials.tokens().allSatisfy { $0.revoked != nil && !$0.isUsed })
    }
  }

  @Test(arguments: [false, true])
  func theAuthoritiesAreRotatedAndRetired(isUrgent: Bool) async throws {
    try await ManagedMember.run { member, admin in
      let recovery = try RecoveryKey()
      try await admin.credentials.setRecoveryKey(publicKey: recovery.publicKey)
      let before = try await admin.credentials.authorityStatus()
      #expect(before.generations.map(\.number) == [1] && before.generations[0].created == nil)
      #expect(before.recoveryPublicKey == recovery.publicKey)
      #expect(before.recoveryKeySet?.principal?.user == "root")

      let key = try KeyPair()
      let rotation = try await admin.credentials
        .rotateAuthorities(publicKey: key.publicKey, isUrgent: isUrgent)
      #expect(rotation.generation == 2 && rotation.hasDiscardedRecoveryKey == isUrgent)
      let certificate: String = try #require(rotation.certificate)
      await expectFailure(.other, .refused) { try await admin.credentials.retireAuthorities() }

      try await member.withClient(rotation.authorities, certificate, key.privateKey) { client in
        let credentials: ClusterCredentials = client.credentials
        try await eventually { try await credentials.authorityStatus().activeGeneration == 2 }
        let during = try await credentials.authorityStatus()
        #expect(during.isUrgent == isUrgent && during.generations.map(\.number) == [1, 2])
        for authorities in [during.authorities, rotation.authorities] {
          #expect(during.generations.allSatisfy { authorities.contains($0.clientCertificate) })
        }
        let retirement = try await credentials.retireAuthorities(force: isUrgent)
        #expect(retirement.excludedMemberNames.isEmpty)
        try await credentials.removeRecoveryKey()
        let after = try await credentials.authorityStatus()
        #expect(after.generations.map(\.number) == [2] && after.recoveryPublicKey == nil)
        #expect(after.authorities == retirement.authorities)
      }
    }
  }

  @Test func theProgramOfTheGuideRuns() async throws {
    try await ManagedMember.run { _, client in
      try await client.auth.addUser("app", password: nil)
      var lines: [String] = []
      func print(_ line: String) { lines.append(line) }
      // begin
      // The private key stays on this machine.
      let key = try ClusterCredentials.KeyPair()
      let issued = try await client.credentials.issueCertificate(
        for: "app",
        publicKey: key.publicKey
      )
      print(issued.certificate)

      for certificate in try await client.credentials.certificates() {
        print("\(certificate.user) until \(certificate.expires)")
      }

      let effect = try await client.credentials.revoke(.certificates(of: "app"), isDryRun: true)
      if !effect.includesCaller { try await client.credentials.revoke(.certificates(of: "app")) }
      // end
      #expect(lines.contains { $0.hasPrefix("app until 2") })
      let revoked = try await client.credentials.certificates().filter { $0.revoked != nil }
      #expect(revoked.map(\.user) == ["app"])
    }
  }

  @Test(arguments: ServerKind.single)
  func otherClustersRefuse(server: ServerKind) async throws {
    try await server.withClient { client in
      let error = await #expect(throws: ClientError.self) { try await client.credentials.invite() }
      #expect(error?.outcome == .refused && error?.grpcStatus == (server == .martlet ? 9 : 12))
    }
  }

  @Test func invalidArgumentsAreNotSent() async throws {
    try await withMartlet { client in
      let credentials: ClusterCredentials = client.credentials
      await expectFailure(.invalidArgument) { _ = try await credentials.invite(ttl: .zero) }
      await expectFailure(.invalidArgument) { try await credentials.setRecoveryKey(publicKey: []) }
      await expectFailure(.invalidArgument) {
        try await credentials.rotateAuthorities(publicKey: "")
      }
      await expectFailure(.invalidArgument) {
        try await credentials.revoke(.certificate(pem: KeyPair().privateKey))
      }
    }
  }

  @Test func aRecoveryKeyIsReadFromItsText() throws {
    // Alice's key pair in RFC 7748, section 6.1.
    let text: String = "77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a"
    let key = try RecoveryKey(privateKey: text.uppercased() + "\r\n")
    #expect(key.privateKey == text && key.publicKey.starts(with: [0x85, 0x20, 0xf0, 0x09]))
    #expect(!"\(key)".contains(text))
    #expect(try RecoveryKey().privateKey != RecoveryKey().privateKey)
    for invalid in ["", text + "0", "g" + text.dropFirst(), String(repeating: "0", count: 64)] {
      #expect(throws: ClientError.self) { try RecoveryKey(privateKey: invalid) }
    }
  }
}
