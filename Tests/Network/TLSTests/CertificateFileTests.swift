import MartletTLS
import Testing

/// The forms in which certificates and keys are accepted from files.
@Suite struct CertificateFileTests {
  typealias Setup = ServerTLSTests.Setup

  /// What is wrong with the files; nil if they are accepted.
  private func trouble(_ setup: Setup, certificate: String, key: String) throws -> String? {
    try trouble(setup, certificate: Array(certificate.utf8), key: Array(key.utf8))
  }

  private func trouble(_ setup: Setup, certificate: [UInt8], key: [UInt8]) throws -> String? {
    try setup.folder.write("cert.pem", certificate)
    try setup.folder.write("key.pem", key)
    do {
      _ = try ServerTLS(setup.settings, logger: setup.log.logger)
      return nil
    } catch {
      return "\(error)"
    }
  }

  @Test func formsThatPeopleHaveAreRead() throws {
    let setup = try Setup()
    let pem = try setup.server.pem
    let key = try setup.server.keyPEM
    func changed(_ change: (String) -> String) throws {
      let trouble = try trouble(setup, certificate: change(pem), key: change(key))
      #expect(trouble == nil, "\(change(pem))")
    }
    try changed { $0 }
    try changed { $0.replacing("\n", with: "\r\n") }
    try changed { $0.replacing("\n", with: "\n\n") }
    try changed { "\u{feff}" + $0 }
    try changed { "Bag Attributes\n    name: a\n\($0)The end" }
    try changed { $0.replacing("\n", with: "\n    ") }
    try changed { _ in pem + key }
    try changed { _ in key + pem }
    let parameters =
      "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"
    try changed { _ in parameters + key + pem }
    let chain = try setup.authority.pem + pem
    #expect(try trouble(setup, certificate: chain, key: key) == nil, "upside down")
  }

  @Test func othersAreRefusedWithTheCause() throws {
    let setup = try Setup()
    let pem = try setup.server.pem
    let key = try setup.server.keyPEM
    let wide = Array(pem.utf16).flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
    let encrypted = key.replacing("PRIVATE KEY", with: "ENCRYPTED PRIVATE KEY")
    let old = key.replacing("KEY-----\nM", with: "KEY-----\nProc-Type: 4,ENCRYPTED\n\nM")
    let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
    let cases: [(certificate: [UInt8], key: String, text: String)] = [
      ([], key, "it is empty"), (Array(" \n".utf8), key, "it is empty"),
      (wide, key, "in UTF-16"), ([0xff, 0xfe] + wide.dropLast(), key, "invalid UTF-16"),
      (try setup.server.certificate.der, key, "in DER format"),
      (Array("hello".utf8), key, "it is not a PEM file"),
      (Array(pem.dropLast(40).utf8), key, "the block CERTIFICATE has no END line"),
      (Array((pem + broken).utf8), key, "certificate 2 of 2 is malformed"),
      (
        Array(key.utf8), pem,
        "no certificate found, only PRIVATE KEY; are the certificate and key files swapped?"
      ),
      (Array(pem.utf8), pem, "no private key found, only CERTIFICATE"),
      (Array(pem.utf8), encrypted, "the private key is encrypted"),
      (Array(pem.utf8), old, "the private key is encrypted"),
      (Array(pem.utf8), try setup.authority.issue("other").keyPEM, "does not match"),
    ]
    for row in cases {
      let trouble = try trouble(setup, certificate: row.certificate, key: Array(row.key.utf8))
      #expect(trouble?.contains(row.text) == true, "\(row.text): \(trouble ?? "taken")")
    }
  }
}
