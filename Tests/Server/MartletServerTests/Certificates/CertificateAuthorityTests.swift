import MartletTLS
import Testing

@Suite("Certificate authorities")
struct CertificateAuthorityTests {
  private static let rsa1024 = """
    -----BEGIN PUBLIC KEY-----
    MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQDAob9Q7Zxg2ASvBzdImEhpj2Tx
    o6faQmefNDtSFWaKst86eNYvEjOjqSB2i8nKqbc+lzZBD+GAFyaP+y3DAYE48faF
    4+SH0zNsM/5CjpqiiB7lp1D+AgptlOV4/sogJREExyB9NMNXvy7s7M9dRHPaD+VH
    hgGB1+EvKvW9cHMaYwIDAQAB
    -----END PUBLIC KEY-----
    """
  private static let p224 = """
    -----BEGIN PUBLIC KEY-----
    ME4wEAYHKoZIzj0CAQYFK4EEACEDOgAEIGEXx3IgViRkZSUmeCpswDiltdx78hBa
    fpOa5pieW1QV8+ogz1ff5x681L9whvYcHnjdI0wwgTQ=
    -----END PUBLIC KEY-----
    """
  private static let ed25519 = """
    -----BEGIN PUBLIC KEY-----
    MCowBQYDK2VwAyEAOUilk8qbPv1UtpjhdSDGEvJE/uZ71rTZu6s/NwF3x6s=
    -----END PUBLIC KEY-----
    """

  private let authority: CertificateAuthority

  init() throws {
    authority = try .generate(name: "test")
  }

  @Test func aKeyOfAnotherAuthorityIsRejected() throws {
    let other = try CertificateAuthority.generate(name: "test")
    #expect(throws: TLSError.self) {
      try CertificateAuthority(certificate: authority.certificate, key: other.key)
    }
    let issued = try other.issue(name: "a", purposes: [.client], validity: .seconds(60))
    #expect(other.hasIssued(issued) && !authority.hasIssued(issued))
  }

  @Test func aFingerprintCoversExactlyOneCertificate() throws {
    let own = try CertificateAuthority.fingerprint(ofCertificate: authority.certificate)
    let other = try CertificateAuthority.generate(name: "test").certificate
    #expect(own.count == 32)
    #expect(try own != CertificateAuthority.fingerprint(ofCertificate: other))
    let windows = authority.certificate.split(separator: "\n").joined(separator: "\r\n")
    #expect(try own == CertificateAuthority.fingerprint(ofCertificate: windows))
    let tails = [other, "text " + other, authority.key]
    for text in ["", "text", authority.key] + tails.map({ authority.certificate + $0 }) {
      #expect(throws: TLSError.self) { try CertificateAuthority.fingerprint(ofCertificate: text) }
    }
  }

  @Test(arguments: ["alice", "Zoë Ünal", String(repeating: "ü", count: 64)])
  func aClientCertificateNamesItsUserAndNoHost(user: String) throws {
    let key = try GeneratedKey()
    let before = WallClock.seconds()
    let issued = try authority.issueForClient(
      user: user,
      publicKey: key.publicKey,
      validity: .seconds(90)
    )
    let pair = try CertifiedKey(certificate: issued.certificate, key: key.privateKey)
    #expect(pair.summary.commonName == user && pair.summary.hosts == HostNames())
    #expect(pair.summary.notAfter == issued.expires)
    #expect((before...WallClock.seconds()).contains(issued.expires - 90))
  }

  @Test func invalidRequestsAreRejected() throws {
    let key = try GeneratedKey()
    func isIssued(_ user: String, _ publicKey: String, _ seconds: Int = 60) -> Bool {
      (try? authority.issueForClient(user: user, publicKey: publicKey, validity: .seconds(seconds)))
        != nil
    }
    #expect(isIssued("a", Self.ed25519))
    for user in ["", "root\0a", "a\nb", String(repeating: "a", count: 65)] {
      #expect(!isIssued(user, key.publicKey))
    }
    let malformed = "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n"
    for text in [
      "", malformed, key.privateKey, key.publicKey + key.publicKey, Self.rsa1024, Self.p224,
    ] {
      #expect(!isIssued("a", text))
    }
    for seconds in [0, -1, Int.max] { #expect(!isIssued("a", key.publicKey, seconds)) }
  }
}
