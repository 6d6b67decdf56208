import Dispatch
import MartletClient
import MartletServer
import MartletTLS
import MartletTestSupport
import Testing

/// Encrypted connections: who is trusted, and who is let in.
@Suite(.realTime, .tags(.cluster, .timers))
struct TLSTests {
  private func expectAccess(_ target: String, _ tls: ClientConfiguration.TLS) async throws {
    try await withClient(["https://\(target)"], \.tls, tls) { client in
      try await client.kv.put("a", "1")
      let watch = try await client.watch("a")
      try await client.kv.put("a", "2")
      var events = watch.makeAsyncIterator()
      #expect(try await events.next()?.keyValue.text == "2")
    }
  }

  /// Checks that a write fails as not done, with an error that contains `words`.
  private func expectNoAccess(
    _ endpoint: String,
    _ tls: ClientConfiguration.TLS?,
    _ words: String,
    sourceLocation: SourceLocation = #_sourceLocation
  ) async throws {
    try await withClient([endpoint], \.tls, tls) { client in
      do throws(ClientError) {
        try await client.kv.withDeadline(.seconds(2)).put("refused", "1")
        Issue.record("the server was trusted", sourceLocation: sourceLocation)
      } catch {
        #expect(error.code == .unavailable, "\(error)", sourceLocation: sourceLocation)
        #expect(error.outcome == .notDone, "\(error)", sourceLocation: sourceLocation)
        #expect(error.message.contains(words), "\(error)", sourceLocation: sourceLocation)
        for raw in ["SSLError", "OPENSSL", "handshakeFailed", "alert", "version number"] {
          #expect(!error.message.contains(raw), "\(error)", sourceLocation: sourceLocation)
        }
      }
    }
  }

  @Test(.timeLimit(.minutes(2))) func aReloadThatHangsDelaysNoCall() async throws {
    let files = try TLSFolder()
    let folder = try TestFolder()
    let reads = DispatchSemaphore(value: 0)
    reads.signal()
    defer { reads.signal() }
    var tls = files.client()
    tls.inlineFile = (folder.path + "/file", { _ in reads.wait() })
    try await files.run(.martlet, requiresCertificate: false) { target in
      try await withClient(["https://\(target)"], \.tls, tls) { client in
        try folder.write("changed", to: "file")
        #expect(try await client.put("a", "1").revision == 2)
      }
    }
  }

  @Test(arguments: ServerKind.single)
  func membersAreTrustedByTheirAuthority(server: ServerKind) async throws {
    let files = try TLSFolder()
    try await files.run(server, requiresCertificate: false) { target in
      try await expectAccess(target, files.client())
      // The system's authorities did not sign the member's certificate.
      let url = "https://\(target)"
      let unknown = "certificate signed by unknown authority"
      try await expectNoAccess(url, nil, unknown)
      // Alice's certificate did not sign it either.
      var stranger = files.client()
      stranger.authoritiesFile = files.path("alice.pem")
      try await expectNoAccess(url, stranger, unknown)
      try await expectNoAccess(url, stranger, "add its certificate to authoritiesFile")
      // The certificate is for localhost and 127.0.0.1.
      var misnamed = files.client()
      misnamed.serverName = "elsewhere.example"
      try await expectNoAccess(url, misnamed, "not elsewhere.example")
      try await expectNoAccess(url, misnamed, "set serverName")
      // The name is accepted with and without the dot of a fully qualified name.
      for name in ["localhost", "localhost."] {
        misnamed.serverName = name
        try await expectAccess(target, misnamed)
      }
      try await expectNoAccess("http://\(target)", nil, "use https://")
    }
    try await server.run { target in
      try await expectNoAccess("https://\(target)", files.client(), "use http://")
    }
  }

  /// When the TLS handshake fails at one of two endpoints, that one gets no calls, and every write
  /// is done once.
  @Test func writesGoToEndpointsWhoseHandshakeSucceeds() async throws {
    let files = try TLSFolder()
    func listenWithAndWithoutTLS(_ configuration: inout ServerConfiguration) {
      configuration.listenClientURLs = ["https://127.0.0.1:0", "http://127.0.0.1:0"]
      configuration.clientTLS.certificateFile = files.path("server.pem")
      configuration.clientTLS.keyFile = files.path("server.key")
    }
    try await withMember(listenWithAndWithoutTLS) { member, _ in
      let endpoints = member.clientAddresses.map { "https://\($0)" }
      #expect(endpoints.count == 2)
      try await withClient(endpoints, \.tls, files.client()) { client in
        for count in 1...20 {
          let result = try await client.kv.put("a", "\(count)", returnsPrevious: true)
          #expect(result.previous?.version ?? 0 == Int64(count - 1))
        }
      }
    }
  }

  @Test func aClientWithTLSNeverUsesAPlainURL() async throws {
    let files = try TLSFolder()
    func advertiseBoth(_ configuration: inout ServerConfiguration) {
      configuration.listenClientURLs = ["https://127.0.0.1:0", "http://127.0.0.1:0"]
      configuration.clientTLS.certificateFile = files.path("server.pem")
      configuration.clientTLS.keyFile = files.path("server.key")
    }
    try await withMember(advertiseBoth) { member, _ in
      let endpoints: [String] = member.clientAddresses.map { "https://\($0)" }
      try await withClient(endpoints, \.tls, files.client()) { client in
        let advertised: [String] = try await client.cluster.members().members.flatMap(\.clientURLs)
        let plain: [String] = advertised.filter { $0.hasPrefix("http://") }
        try #require(plain.count == 1 && advertised.count == 2)
        try await client.syncMembers()
        #expect(client.endpoints == advertised.filter { !plain.contains($0) })
        await expectFailure(.invalidArgument) { try client.setEndpoints(plain) }
      }
    }
  }

  @Test func httpsEndpointsWithoutSettingsCountAsTLS() async throws {
    let urls: [String] = ["http://a:1", "https://a:2", "a:3", "unix:///s", "unixs:///s"]
    let secure = try Client(endpoints: ["https://127.0.0.1:1"])
    #expect(secure.usable(advertised: urls) == ["https://a:2", "unixs:///s"])
    await secure.close()
    let plain = try Client(endpoints: ["127.0.0.1:1"])
    #expect(plain.usable(advertised: urls) == urls)
    await plain.close()
  }

  @Test(arguments: ServerKind.single)
  func membersMayAskForACertificate(server: ServerKind) async throws {
    let files = try TLSFolder()
    try await files.run(server, requiresCertificate: true) { target in
      try await expectAccess(target, files.client(showing: "alice"))
      let advice = "set certificateFile and keyFile"
      try await expectNoAccess("https://\(target)", files.client(), advice)
    }
  }

  @Test func whatCannotBeUsedIsRefusedAtOnce() async throws {
    let files = try TLSFolder()
    var mismatch = files.client(showing: "alice")
    mismatch.keyFile = files.path("server.key")
    var keyless = files.client(showing: "alice")
    keyless.keyFile = ""
    for tls in [mismatch, keyless] {
      await expectFailure(.invalidArgument, .refused) {
        var configuration = ClientConfiguration(endpoints: ["127.0.0.1:1"])
        configuration.tls = tls
        _ = try Client(configuration)
      }
    }
  }
}
