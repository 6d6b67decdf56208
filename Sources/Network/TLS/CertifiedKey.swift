import MartletBase
import MartletX509
import NIOSSL

/// A certificate and its private key, in PEM. They are known to match.
package struct CertifiedKey: Hashable, Sendable {
  package let certificate: String
  package let key: String
  package let summary: CertificateSummary
  /// The first certificate of the text.
  let parsed: Certificate

  /// `names` are what errors call the two texts.
  package init(
    certificate: String,
    key: String,
    names: (certificate: String, key: String) = ("the certificate text", "the key text")
  ) throws(TLSError) {
    parsed = try CertificateFiles.chain(text: certificate, name: names.certificate)[0]
    summary = CertificateSummary(parsed)
    let pair: KeyPair
    do {
      pair = try KeyPair(privateKey: CertificateFiles.keyBlock(in: Array(key.utf8)))
    } catch {
      throw .badKey(file: names.key, reason: error.reason)
    }
    guard parsed.matches(pair) else {
      throw .mismatch(certificateFile: names.certificate, keyFile: names.key)
    }
    self.certificate = certificate
    self.key = key
  }

  package init(certificateFile: String, keyFile: String) throws(TLSError) {
    try self.init(
      certificate: TLSFiles.text(of: certificateFile),
      key: TLSFiles.text(of: keyFile),
      names: (certificateFile, keyFile)
    )
  }

  /// Replaces each file whose content differs, atomically and durably; the key with mode 0600. A certificate that
  /// was renewed for the same key therefore takes one rename, and no reader or crash can see a mismatched pair.
  package func write(certificateFile: String, keyFile: String) throws(TLSError) {
    for (file, text, mode) in [(keyFile, key, 0o600), (certificateFile, certificate, 0o644)]
    where (try? TLSFiles.text(of: file)) != text {
      try TLSFiles.replace(file, with: text, mode: mode)
    }
  }

  /// Makes a configuration present this certificate.
  func apply(to configuration: inout TLSConfiguration) throws(TLSError) {
    configuration.certificateChain = try CertificateFiles.chain(
      text: certificate,
      name: "the certificate text"
    ).forHandshake.map { .certificate($0) }
    guard let key = try? NIOSSLPrivateKey(bytes: Array(keyPair.privateText.utf8), format: .pem)
    else { throw .failed("the type of the private key is not supported") }
    configuration.privateKey = .privateKey(key)
  }

  /// In PEM.
  package var publicKey: String {
    get throws(TLSError) { try TLSError.generating { try keyPair.publicText } }
  }

  var keyPair: KeyPair {
    get throws(InvalidContent) {
      try KeyPair(privateKey: CertificateFiles.keyBlock(in: Array(key.utf8)))
    }
  }
}

/// A new P-256 key in PEM, for a certificate that another party issues.
package struct GeneratedKey: Sendable {
  package let privateKey: String
  package let publicKey: String

  package init() throws(TLSError) {
    (privateKey, publicKey) = try TLSError.generating {
      let pair = try KeyPair()
      return (try pair.privateText, try pair.publicText)
    }
  }
}

/// The subject and the validity of a certificate.
package struct CertificateSummary: Hashable, Sendable {
  /// Empty when there is none.
  package let commonName: String
  /// The common name, or else the organization.
  package let subject: String
  /// The common name of its authority; empty when there is none.
  package let issuer: String
  /// In lowercase hexadecimal.
  package let serial: String
  package let hosts: HostNames
  /// In seconds since 1970.
  package let notBefore: Int
  package let notAfter: Int

  init(_ certificate: Certificate) {
    commonName = certificate.subject.commonName ?? ""
    subject = certificate.subject.commonName ?? certificate.subject.organization ?? ""
    issuer = certificate.issuer.commonName ?? ""
    serial = certificate.serialText
    hosts = certificate.hosts
    notBefore = certificate.notBefore
    notAfter = certificate.notAfter
  }

  /// Reads the first certificate of a chain in PEM, which errors call `name`.
  package init(certificate text: String, name: String = "the certificate text") throws(TLSError) {
    self.init(try CertificateFiles.chain(text: text, name: name)[0])
  }

  /// Reads the first certificate of the chain in a file.
  package init(certificateFile: String) throws(TLSError) {
    self.init(try CertificateFiles.chain(certificateFile)[0])
  }
}

extension CertificateSummary {
  /// When a `CertificateAuthority` has issued the certificate, in seconds since 1970.
  package var issued: Int { notBefore + CertificateAuthority.backdatingSeconds }

  /// Reads all certificates of a PEM text. The result is not empty.
  package static func all(in text: String) throws(TLSError) -> [CertificateSummary] {
    try CertificateFiles.chain(text: text, name: "the certificate text").map { Self($0) }
  }
}

extension Certificate {
  /// The serial number in lowercase hexadecimal.
  var serialText: String {
    Hex.encode(serial)
  }
}

/// The certificates that one side of a connection uses.
package struct CertificatesInUse: Sendable {
  /// The side's own certificate, followed by its intermediate ones.
  package var presented: [CertificateSummary] = []
  /// Empty when the system's authorities are trusted.
  package var trusted: [CertificateSummary] = []
}
