import Glibc
import Logging
import MartletBase
import MartletInternalProto
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletServer
import MartletTestSupport
import Testing

/// TLS between the members of a cluster.
@Suite(.timeLimit(.minutes(10)), .realTime, .tags(.cluster, .timers))
struct ClusterSecurityTests {
  @Test func membersWithCertificatesTalk() async throws {
    let files = try TemporaryFolder()
    let authority = try files.write(TestCertificates.authority, to: "ca.pem")
    let certificate = try files.write(TestCertificates.server, to: "server.pem")
    let key = try files.write(TestCertificates.serverKey, to: "server.key")
    let ports = try (0..<3).map { _ in try freePort() }
    @Sendable func url(_ index: Int) -> String { "https://127.0.0.1:\(ports[index])" }
    @Sendable func secure(_ index: Int, _ configuration: inout ServerConfiguration) {
      configuration.peerTLS.certificateFile = certificate
      configuration.peerTLS.keyFile = key
      configuration.peerTLS.trustedCAFile = authority
      configuration.peerTLS.requiresClientCertificate = true
      configuration.peerTLS.allowedCommonName = "server"
    }
    try await withCluster(3, peerURL: url, secure) { cluster in
      try await cluster.put("secret", "1")
      for index in 0..<3 { try await cluster.expect("secret", "1", at: index) }
      // A client without a certificate is refused.
      let client = RPCClient(address: .host("127.0.0.1", port: ports[0]), group: TestMember.group)
      await #expect(throws: RPCError.self) {
        _ = try await PeerClient(client).clusterState(Martletpb.ClusterStateRequest())
      }
      await client.shutdown()
    }
    withExtendedLifetime(files) {}
  }

  @Test func membersMakeCertificatesForThemselves() async throws {
    let ports = try (0..<3).map { _ in try freePort() }
    @Sendable func url(_ index: Int) -> String { "https://127.0.0.1:\(ports[index])" }
    @Sendable func secure(_ index: Int, _ configuration: inout ServerConfiguration) {
      configuration.peerTLS.isAutomatic = true
    }
    try await withCluster(3, peerURL: url, secure) { cluster in
      try await cluster.put("secret", "2")
      for index in 0..<3 { try await cluster.expect("secret", "2", at: index) }
    }
  }

  /// Peer addresses with https need a certificate, and a certificate needs its key.
  @Test func whatCannotBeIsSaidAtTheStart() async throws {
    var configuration = ServerConfiguration()
    configuration.listenPeerURLs = ["https://127.0.0.1:0"]
    #expect(throws: ConfigurationError.self) { try configuration.validate() }
    configuration.listenPeerURLs = ["http://127.0.0.1:0"]
    configuration.peerTLS.certificateFile = "only.pem"
    #expect(throws: ConfigurationError.self) { try configuration.validate() }
  }

  /// Even a lone member listens for others that may join it, so it does not start when the peer
  /// address is taken.
  @Test func aTakenPeerAddressIsAnError() async throws {
    try await withMember { member in
      let taken = try #require(member.member.peerAddresses.first)
      let folder = try TemporaryFolder()
      var configuration = TestMember.configuration(in: folder)
      configuration.listenPeerURLs = ["http://\(taken)"]
      do {
        let second = try await EmbeddedMember.start(configuration, logger: TestMember.silentLogger)
        Issue.record("two members listen on \(taken)")
        await second.stop()
      } catch {
        #expect("\(error)".hasPrefix("cannot listen on http://\(taken)"))
      }
    }
  }
}
