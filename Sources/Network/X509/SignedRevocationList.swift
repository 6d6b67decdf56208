import CMartletLibcrypto

/// One certificate revocation list (RFC 5280, section 5).
package struct SignedRevocationList {
  package let issuer: DistinguishedName
  /// Big-endian.
  package let serials: [[UInt8]]
  /// In seconds since 1970; 0 if it is malformed.
  package let issued: Int
  /// False when the issuer is not among the authorities, or the signature algorithm is unknown.
  package let isVerified: Bool

  /// Throws if the list is malformed, or names one of `authorities` without being signed by it.
  package init(derEncoded bytes: [UInt8], authorities: [Certificate]) throws(InvalidContent) {
    defer { ERR_clear_error() }
    guard let (list, count) = Libcrypto.decode(bytes, with: d2i_X509_CRL) else {
      throw InvalidContent(reason: "it is damaged or not a certificate revocation list")
    }
    defer { X509_CRL_free(list) }
    guard count == bytes.count else {
      throw InvalidContent(reason: "unexpected data after the list")
    }
    issuer = DistinguishedName(X509_CRL_get_issuer(list))
    issued = Libcrypto.seconds(X509_CRL_get0_lastUpdate(list)) ?? 0
    serials = Libcrypto.elements(X509_CRL_get_REVOKED(list)).map {
      Libcrypto.bytes(X509_REVOKED_get0_serialNumber(OpaquePointer($0)))
    }
    let named: [Certificate] = authorities.filter {
      X509_NAME_cmp(X509_get_subject_name($0.pointer), X509_CRL_get_issuer(list)) == 0
    }
    isVerified = named.contains { X509_CRL_verify(list, X509_get0_pubkey($0.pointer)) == 1 }
    guard isVerified || named.isEmpty || X509_CRL_get_signature_nid(list) == NID_undef else {
      throw InvalidContent(reason: "its signature does not match its issuer, \(issuer)")
    }
  }
}
