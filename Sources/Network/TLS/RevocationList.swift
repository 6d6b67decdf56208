package import MartletX509

/// The revoked serial numbers in a file with one or more certificate revocation lists (RFC 5280,
/// section 5).
///
/// As in etcd, a serial number matches regardless of its issuer, which errs on the side of
/// rejection.
package struct RevocationList: Sendable {
  /// A fingerprint that members compare to check that they reject the same certificates.
  package struct Summary: Hashable, Sendable {
    /// A hash of the serial numbers that does not depend on their order.
    package fileprivate(set) var digest: UInt64 = 0
    package fileprivate(set) var count = 0
    /// When the newest list was issued, in seconds since 1970.
    package fileprivate(set) var issued: Int64 = 0
  }

  package private(set) var summary = Summary()
  private var lists: [(issuer: DistinguishedName, revoked: Set<[UInt8]>)] = []
  /// Whether each signature was checked against one of the authorities given.
  package private(set) var isVerified = true

  /// How many certificates are revoked.
  package var count: Int { lists.reduce(0) { $0 + $1.revoked.count } }

  /// Reads lists in PEM, or one in DER. Their signatures are checked when the issuer is among
  /// `authorities`; a list of another issuer is accepted unverified.
  package init(_ bytes: [UInt8], authorities: [Certificate]) throws(InvalidContent) {
    for part in try Self.binary(bytes) {
      let list = try SignedRevocationList(derEncoded: part, authorities: authorities)
      isVerified = isVerified && list.isVerified
      lists.append((list.issuer, Set(list.serials.map(Self.trimmed))))
      summary.issued = max(summary.issued, Int64(list.issued))
    }
    for serial in Set(lists.flatMap { $0.revoked }) {
      summary.digest &+= Self.hash(serial)
      summary.count += 1
    }
  }

  /// Reads the lists in a file. Throws `unreadable` or `badRevocationList`.
  static func read(_ file: String, authorities: [Certificate]) throws(TLSError) -> Self {
    try CertificateFiles.read(
      file,
      bytesMax: TLSFiles.revocationBytesMax,
      { bytes throws(InvalidContent) in try RevocationList(bytes, authorities: authorities) },
      orThrow: TLSError.badRevocationList
    )
  }

  /// FNV-1a, mixed so that sums of small serial numbers do not coincide. All releases must compute the same value.
  private static func hash(_ serial: [UInt8]) -> UInt64 {
    var value: UInt64 = 0xcbf2_9ce4_8422_2325
    for byte in serial { value = (value ^ UInt64(byte)) &* 0x100_0000_01b3 }
    value = (value ^ (value >> 30)) &* 0xbf58_476d_1ce4_e5b9
    return value ^ (value >> 31)
  }

  /// Whether the certificate with this serial number, big-endian, is revoked.
  package func contains(serial: some Collection<UInt8>) -> Bool {
    let serial = Self.trimmed(serial)
    return lists.contains { $0.revoked.contains(serial) }
  }

  /// Whether a certificate is revoked by a list of its own issuer.
  func names(_ certificate: Certificate) -> Bool {
    let serial = Self.trimmed(certificate.serial)
    return lists.contains {
      $0.issuer.canonicalHash == certificate.issuer.canonicalHash && $0.revoked.contains(serial)
    }
  }

  /// Strips leading zeros, which differ between encodings.
  private static func trimmed(_ serial: some Collection<UInt8>) -> [UInt8] {
    Array(serial.drop { $0 == 0 })
  }

  private static func binary(_ bytes: [UInt8]) throws(InvalidContent) -> [[UInt8]] {
    // DER begins with a sequence's tag.
    if bytes.first == 0x30 { return [bytes] }
    let lists = try PEMFile(bytes).blocks.filter { $0.label == "X509 CRL" }
    guard !lists.isEmpty else { throw InvalidContent(reason: "no X509 CRL found") }
    var result: [[UInt8]] = []
    for list in lists {
      guard let bytes = list.content else {
        throw InvalidContent(reason: "the list is malformed")
      }
      result.append(bytes)
    }
    return result
  }
}
