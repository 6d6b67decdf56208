import MartletX509

/// The certificate that a server makes for itself (--auto-tls), kept in files as etcd does:
/// `cert.pem` and `key.pem`, the latter readable by its owner only.
package enum SelfSignedCertificate {
  package struct Files: Hashable, Sendable {
    package let certificate: String
    package let key: String
    /// They were made by this call.
    package let isNew: Bool
  }

  /// How many years a certificate may be made for.
  package static let validityYearsMax = 1000

  /// How far behind ours a client's clock may be when a certificate has just been made.
  private static let clockDifferenceSecondsMax = 300
  private static let secondsPerYear = 365 * 86_400

  /// Finds or makes the files in `directory`, which is made too when missing. They are regenerated
  /// when they cannot be read or do not match, have expired at `now` (seconds since 1970), or lack
  /// one of `hosts` (names or addresses; the empty host and the addresses that stand for all
  /// interfaces mean this machine). Throws `cannotWrite` or `failed`.
  package static func ensure(
    in directory: String,
    hosts: [String],
    validityYears: Int,
    now: Int = WallClock.seconds()
  ) throws(TLSError) -> Files {
    precondition((1...validityYearsMax).contains(validityYears), "years: \(validityYears)")
    let certificateFile = "\(directory)/cert.pem"
    let keyFile = "\(directory)/key.pem"
    let names = hostNames(hosts)
    if isUsable(certificateFile, keyFile, names, now) {
      return Files(certificate: certificateFile, key: keyFile, isNew: false)
    }
    let validity = (now - clockDifferenceSecondsMax)...(now + secondsPerYear * validityYears)
    var content = NewCertificate(validity: validity)
    content.extendedKeyUsage = [CertificatePurpose.server.rawValue]
    content.hosts = AlternativeNames(names)
    let (key, certificate): (String, String) = try TLSError.generating {
      let key = try KeyPair()
      return (try key.privateText, try content.signed(for: key))
    }
    // After an interruption between the two writes, the files do not match and are regenerated.
    try TLSFiles.replace(keyFile, with: key, mode: 0o600)
    try TLSFiles.replace(certificateFile, with: certificate, mode: 0o644)
    return Files(certificate: certificateFile, key: keyFile, isNew: true)
  }

  private static func hostNames(_ hosts: [String]) -> HostNames {
    let own = hosts.flatMap { ["", "0.0.0.0", "::"].contains($0) ? HostNames.loopback : [$0] }
    return HostNames(hosts: own.isEmpty ? ["localhost"] : own)
  }

  private static func isUsable(
    _ certificateFile: String,
    _ keyFile: String,
    _ wanted: HostNames,
    _ now: Int
  ) -> Bool {
    guard TLSFiles.exists(certificateFile), TLSFiles.exists(keyFile),
      (try? ServerTLSContext(TLSSettings(certificateFile: certificateFile, keyFile: keyFile)))
        != nil,
      let certificate = try? CertificateFiles.chain(certificateFile).first
    else { return false }
    return certificate.notBefore <= now && now < certificate.notAfter
      && Set(wanted.names).isSubset(of: certificate.hosts.names)
      && Set(wanted.addresses).isSubset(of: certificate.hosts.addresses)
  }
}
