import Foundation
import MartletTLS
import MartletTestSupport
import NIOSSL
import Testing

/// Certificate files that change while a server is running.
@Suite(.realTime, .tags(.timers))
struct ReloadTests {
  typealias Setup = ServerTLSTests.Setup

  @Test func nothingChangesWhileFilesDoNot() throws {
    let setup = try Setup()
    let tls = try ServerTLS(setup.settings, logger: setup.log.logger)
    let lines = setup.log.all
    for _ in 0..<3 { #expect(tls.reloadIfChanged() == .unchanged) }
    #expect(setup.log.all == lines)
  }

  @Test func newConnectionsUseNewFilesAndOldOnesGoOn() async throws {
    let setup = try Setup()
    try await setup.listen { listener, tls in
      let next = try setup.authority.issue("server")
      try setup.folder.write("cert.pem", try next.pem)
      try setup.folder.write("key.pem", try next.keyPEM)
      let before = try await listener.greet(try setup.client())
      #expect(before.serial == setup.server.certificate.serialNumber.bytes)
      #expect(tls.reloadIfChanged() == .reloaded)
      let after = try await listener.greet(try setup.client())
      #expect(after.serial == next.certificate.serialNumber.bytes)
      #expect(tls.reloadIfChanged() == .unchanged)
    }
  }

  @Test func halfAReplacementKeepsTheOldPair() async throws {
    let setup = try Setup()
    try await setup.listen { listener, tls in
      let next = try setup.authority.issue("server")
      try setup.folder.write("cert.pem", try next.pem)
      let mismatch = ServerTLS.Reload.refused(
        .mismatch(
          certificateFile: setup.settings.certificateFile,
          keyFile: setup.settings.keyFile
        )
      )
      for _ in 0..<3 { #expect(tls.reloadIfChanged() == mismatch) }
      #expect(setup.log.count("failed to reload") == 1, "said once: \(setup.log.all)")
      let during = try await listener.greet(try setup.client())
      #expect(during.serial == setup.server.certificate.serialNumber.bytes)
      try setup.folder.write("key.pem", try next.keyPEM)
      #expect(tls.reloadIfChanged() == .reloaded)
      let after = try await listener.greet(try setup.client())
      #expect(after.serial == next.certificate.serialNumber.bytes)
    }
  }

  @Test(arguments: ["cert.pem", "key.pem", "ca.pem", "crl.pem"])
  func aBrokenFileKeepsTheOldOnesInUse(name: String) async throws {
    var setup = try Setup()
    try setup.askClients()
    let alice = try setup.authority.issue("alice")
    setup.settings.revocationFile = try setup.folder.write(
      "crl.pem",
      try setup.authority.revocationList([])
    )
    let good = try Data(contentsOf: URL(fileURLWithPath: "\(setup.folder.path)/\(name)"))
    try await setup.listen { listener, tls in
      for broken in ["", "nonsense", "-----BEGIN CERTIFICATE-----\nAAAA\n"] {
        let complaints = setup.log.count("failed to reload")
        try setup.folder.write(name, broken)
        guard case .refused(let error) = tls.reloadIfChanged() else {
          Issue.record("\(name) as \(broken.debugDescription) was taken")
          continue
        }
        #expect("\(error)".contains(name), "\(error)")
        tls.reloadIfChanged()
        #expect(setup.log.count("failed to reload") == complaints + 1, "once for each change")
        try await listener.expectGreeting("alice", for: try setup.client(alice))
      }
      try FileManager.default.removeItem(atPath: "\(setup.folder.path)/\(name)")
      guard case .refused(.unreadable) = tls.reloadIfChanged() else {
        Issue.record("a file that is gone was taken")
        return
      }
      try await listener.expectGreeting("alice", for: try setup.client(alice))
      try setup.folder.write(name, good)
      #expect(tls.reloadIfChanged() == .reloaded)
      try await listener.expectGreeting("alice", for: try setup.client(alice))
    }
  }

  @Test func aNewAuthorityCountsForNewConnections() async throws {
    var setup = try Setup()
    try setup.askClients()
    let other = try Authority("other")
    let carol = try other.issue("carol")
    try await setup.listen { listener, tls in
      await #expect(throws: (any Error).self) { try await listener.greet(try setup.client(carol)) }
      try setup.folder.write("ca.pem", try setup.authority.pem + other.pem)
      #expect(tls.reloadIfChanged() == .reloaded)
      try await listener.expectGreeting("carol", for: try setup.client(carol))
      // The authority is removed again.
      try setup.folder.write("ca.pem", try setup.authority.pem)
      #expect(tls.reloadIfChanged() == .reloaded)
      await #expect(throws: (any Error).self) { try await listener.greet(try setup.client(carol)) }
    }
  }

  /// The certificate that a member or a proxy shows when it connects to others. Files that do not
  /// fit together are tried again, even if they do not change any more.
  @Test func halfAReplacementForConnectionsToOthersIsTriedAgain() throws {
    var setup = try Setup()
    try setup.askClients()
    var settings = ClientTLSSettings()
    settings.authoritiesFile = setup.settings.authoritiesFile
    settings.certificateFile = setup.settings.certificateFile
    settings.keyFile = setup.settings.keyFile
    let tls = try ReloadingClientTLS(settings, logger: setup.log.logger)
    #expect(tls.reloadIfChanged() == .unchanged)
    let next = try setup.authority.issue("client")
    try setup.folder.write("cert.pem", try next.pem)
    let mismatch = ServerTLS.Reload.refused(
      .mismatch(certificateFile: settings.certificateFile, keyFile: settings.keyFile)
    )
    for _ in 0..<3 { #expect(tls.reloadIfChanged() == mismatch) }
    #expect(setup.log.count("failed to reload") == 1, "said once: \(setup.log.all)")
    try setup.folder.write("key.pem", try next.keyPEM)
    #expect(tls.reloadIfChanged() == .reloaded)
    #expect(tls.reloadIfChanged() == .unchanged)
  }

  @Test func filesThatAreNoGoodAtTheStartAreSaid() throws {
    let setup = try Setup()
    let key = setup.settings.keyFile
    try setup.folder.write("other.pem", try setup.authority.issue("other").keyPEM)
    let log = setup.log.logger
    let cases: [(String, String)] = [
      ("\(setup.folder.path)/none", "No such file"), (setup.folder.path, "not a file"),
      (setup.settings.certificateFile, "holds no usable private key"),
      ("\(setup.folder.path)/other.pem", "does not match"),
    ]
    for (file, text) in cases {
      var settings = setup.settings
      settings.keyFile = file
      let error = #expect(throws: TLSError.self) { try ServerTLS(settings, logger: log) }
      #expect("\(String(describing: error))".contains(text), "\(String(describing: error))")
    }
    var settings = setup.settings
    settings.certificateFile = key
    let error = #expect(throws: TLSError.self) { try ServerTLS(settings, logger: log) }
    #expect("\(String(describing: error))".contains("holds no usable certificate"))
  }
}
