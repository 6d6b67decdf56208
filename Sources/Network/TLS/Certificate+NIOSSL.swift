import MartletX509
import NIOSSL
import Synchronization

// NIOSSL exchanges the certificates in a handshake, and libcrypto reads them. They pass between the two in DER.
extension Certificate {
  /// The latest certificates of peers, and the sum of their lengths. OpenSSL 3.0 takes longer to parse a certificate than
  /// to validate it. No verdict is cached.
  private static let parsed = Mutex<(known: [NIOSSLCertificate: Certificate], bytes: Int)>(([:], 0))
  private static let parsedBytesMax = 256 << 10

  /// A certificate that the other side of a connection has presented.
  static func presented(_ other: NIOSSLCertificate) throws(CertificateRejection) -> Certificate {
    if let known = parsed.withLock({ $0.known[other] }) { return known }
    guard let bytes = try? other.toDERBytes(), let certificate = Certificate(derEncoded: bytes)
    else { throw .unreadable }
    parsed.withLock { parsed in
      if parsed.bytes + bytes.count > parsedBytesMax { parsed = ([:], 0) }
      parsed.known[other] = certificate
      parsed.bytes += bytes.count
    }
    return certificate
  }
}

extension [Certificate] {
  /// A stranger must not make an event loop parse hundreds of certificates.
  private static let presentedCountMax = 32

  /// The chain that the other side of a connection has presented, as far as it is considered.
  init(presented chain: [NIOSSLCertificate]) throws(CertificateRejection) {
    self = try chain.prefix(Self.presentedCountMax).map(Certificate.presented)
  }

  var forHandshake: [NIOSSLCertificate] {
    get throws(TLSError) {
      try map { certificate throws(TLSError) in
        guard let copy = try? NIOSSLCertificate(bytes: certificate.bytes, format: .der) else {
          throw .failed("the certificate of \(certificate.subject) is malformed")
        }
        return copy
      }
    }
  }
}
