import MartletCrypto
import MartletX509

/// A certificate authority with its private key.
package struct CertificateAuthority: Sendable {
  /// In PEM.
  package let certificate: String
  /// In PEM.
  package let key: String
  private let pair: CertifiedKey

  /// The validity of an authority, and the longest one of a certificate: 100 years.
  package static let validitySecondsMax = 36_525 * 86_400
  /// How long before its issue a certificate's validity begins, for verifiers whose clocks are behind.
  package static let backdatingSeconds = 86_400
  /// The start of an authority's validity, 2020-01-01. An authority is never renewed, so it must stay valid when a
  /// clock that was ahead is corrected.
  private static let start = 1_577_836_800

  private init(_ pair: CertifiedKey) {
    self.pair = pair
    certificate = pair.certificate
    key = pair.key
  }

  /// Reads PEM texts, and checks that they match.
  package init(certificate: String, key: String) throws(TLSError) {
    let names = ("the authority's certificate text", "the authority's key text")
    self.init(try CertifiedKey(certificate: certificate, key: key, names: names))
  }

  package init(certificateFile: String, keyFile: String) throws(TLSError) {
    self.init(try CertifiedKey(certificateFile: certificateFile, keyFile: keyFile))
  }

  /// Creates an authority that may sign certificates, but no further authorities. A long name is truncated.
  package static func generate(name: String) throws(TLSError) -> CertificateAuthority {
    let now = WallClock.seconds()
    var content = NewCertificate(
      validity: min(start, now - backdatingSeconds)...max(start, now) + validitySecondsMax
    )
    content.isAuthority = true
    content.commonName = truncated(name)
    return try TLSError.generating {
      let key = try KeyPair()
      return try CertificateAuthority(certificate: content.signed(for: key), key: key.privateText)
    }
  }

  package var commonName: String { pair.summary.commonName }

  /// Writes both files durably, the key with mode 0600.
  package func write(certificateFile: String, keyFile: String) throws(TLSError) {
    try pair.write(certificateFile: certificateFile, keyFile: keyFile)
  }

  /// The SHA-256 hash of a certificate's DER encoding. The PEM text must hold exactly one
  /// certificate: a client that trusts the text after comparing the fingerprint must not trust a
  /// second one with it.
  package static func fingerprint(ofCertificate text: String) throws(TLSError) -> [UInt8] {
    let name = "the authority's certificate text"
    let bytes = Array(text.utf8)
    let certificates = try CertificateFiles.chain(text: text, name: name)
    // Counted in the raw text, because other PEM parsers may find blocks where this one does not.
    let marker = Array("-----BEGIN".utf8)
    guard bytes.indices.count(where: { bytes[$0...].starts(with: marker) }) == 1
    else { throw .badCertificate(file: name, reason: "expected exactly one certificate") }
    return Digest.of(certificates[0].bytes, .sha256)
  }

  /// Issues a certificate that authenticates `user` and is valid for no host. `publicKey` is in PEM; `expires` is in
  /// seconds since 1970; `serial` is in hexadecimal, or nil for a random one. Throws `failed` with a message for the requester
  /// when an argument is invalid.
  package func issueForClient(
    user: String,
    publicKey: String,
    validity: Duration,
    serial: String? = nil,
    now: Int = WallClock.seconds()
  ) throws(TLSError) -> (certificate: String, expires: Int) {
    let hasControls = user.unicodeScalars.contains { $0.properties.generalCategory == .control }
    guard (1...NewCertificate.commonNameLengthMax).contains(user.unicodeScalars.count), !hasControls
    else {
      throw .failed(
        "the user name does not fit a certificate: a common name has 1 to "
          + "\(NewCertificate.commonNameLengthMax) characters and no control characters"
      )
    }
    let certificate = try issue(
      name: user,
      purposes: [.client],
      publicKey: publicKey,
      validity: validity,
      serial: serial,
      now: now
    )
    return (certificate, try CertificateSummary(certificate: certificate).notAfter)
  }

  /// Issues a certificate for another party's public key. Both are in PEM. A long name is truncated.
  package func issue(
    name: String,
    purposes: [CertificatePurpose],
    hosts: HostNames = HostNames(),
    publicKey: String,
    validity: Duration,
    serial: String? = nil,
    now: Int = WallClock.seconds()
  ) throws(TLSError) -> String {
    let key: KeyPair
    do throws(InvalidContent) {
      let blocks: [PEMBlock] = try PEMFile(Array(publicKey.utf8)).blocks
      guard blocks.map(\.label) == ["PUBLIC KEY"] else {
        throw InvalidContent(reason: "expected exactly one PEM block of the type PUBLIC KEY")
      }
      key = try KeyPair(publicKey: blocks[0])
    } catch {
      throw .failed("the public key is not acceptable: \(error.reason)")
    }
    return try sign(key, name, purposes, hosts, Self.period(validity, from: now), serial: serial)
  }

  /// Issues a certificate for the key of `previous`, or for a new key. A long name is truncated.
  package func issue(
    name: String,
    purposes: [CertificatePurpose],
    hosts: HostNames = HostNames(),
    validity: Duration,
    keeping previous: CertifiedKey? = nil,
    now: Int = WallClock.seconds()
  ) throws(TLSError) -> CertifiedKey {
    try TLSError.generating {
      let key: KeyPair = try previous?.keyPair ?? KeyPair()
      return try CertifiedKey(
        certificate: sign(key, name, purposes, hosts, Self.period(validity, from: now)),
        key: previous?.key ?? key.privateText
      )
    }
  }

  /// Whether this authority has signed the certificate, regardless of its validity.
  package func hasIssued(_ issued: CertifiedKey) -> Bool {
    issued.parsed.isSigned(by: pair.parsed)
  }

  /// The public key of a client's certificate; nil unless `authority` has signed that, and it is valid for no host. All are
  /// in PEM.
  package static func publicKey(ofClient certificate: String, signedBy authority: String) -> String?
  {
    guard let issuer: Certificate = try? CertificateFiles.chain(text: authority, name: "").first,
      let issued: Certificate = try? CertificateFiles.chain(text: certificate, name: "").first,
      issued.isSigned(by: issuer), !issued.isAuthority, issued.hosts == HostNames()
    else { return nil }
    return try? KeyPair(publicKeyOf: issued).publicText
  }

  private func sign(
    _ key: KeyPair,
    _ name: String,
    _ purposes: [CertificatePurpose],
    _ hosts: HostNames,
    _ validity: ClosedRange<Int>,
    serial: String? = nil
  ) throws(TLSError) -> String {
    var content = NewCertificate(validity: validity)
    content.serial = serial
    content.commonName = Self.truncated(name)
    content.extendedKeyUsage = purposes.map(\.rawValue)
    content.hosts = AlternativeNames(hosts)
    return try TLSError.generating { try content.signed(for: key, by: (pair.parsed, pair.keyPair)) }
  }

  private static func period(
    _ validity: Duration,
    from now: Int
  ) throws(TLSError) -> ClosedRange<Int> {
    guard validity >= .seconds(1), validity <= .seconds(validitySecondsMax) else {
      throw .failed("the validity of a certificate must be between 1 second and 100 years")
    }
    return (now - backdatingSeconds)...(now + Int(validity.components.seconds))
  }

  private static func truncated(_ name: String) -> String {
    String(String.UnicodeScalarView(name.unicodeScalars.prefix(NewCertificate.commonNameLengthMax)))
  }
}
