import CMartletLibcrypto

/// The fields of a certificate that is to be issued.
package struct NewCertificate {
  package var isAuthority = false
  package var commonName = ""
  /// By OpenSSL's names, such as `serverAuth`.
  package var extendedKeyUsage: [String] = []
  package var hosts = AlternativeNames(domains: [], addresses: [])
  /// In hexadecimal; nil for a random one.
  package var serial: String?
  private let validity: ClosedRange<Int>

  /// The longest common name, in Unicode scalars (RFC 5280, appendix A.1).
  package static let commonNameLengthMax = 64
  /// The organization of the authorities of managed clusters.
  package static let authorityOrganization = "martlet authority"
  private static let serialBits: Int32 = 159

  /// `validity` is in seconds since 1970.
  package init(validity: ClosedRange<Int>) {
    self.validity = validity
  }

  /// The certificate for `key`, in PEM. Without an `issuer`, it is signed with that key.
  package func signed(
    for key: KeyPair,
    by issuer: (certificate: Certificate, key: KeyPair)? = nil
  ) throws(InvalidContent) -> String {
    let new = X509_new()
    var number = BN_new()
    defer {
      X509_free(new)
      BN_free(number)
    }
    if let serial {
      try Libcrypto.check(BN_hex2bn(&number, serial) == serial.utf8.count)
    } else {
      try Libcrypto.check(
        BN_rand(number, Self.serialBits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1
      )
    }
    try Libcrypto.check(
      X509_set_version(new, Int(X509_VERSION_3)) == 1
        && BN_to_ASN1_INTEGER(number, X509_get_serialNumber(new)) != nil
        && ASN1_TIME_set(X509_getm_notBefore(new), validity.lowerBound) != nil
        && ASN1_TIME_set(X509_getm_notAfter(new), validity.upperBound) != nil
        && X509_set_pubkey(new, key.pointer) == 1
    )
    // The organizations differ, so that no user's name can give a certificate the subject of its issuer.
    let organization: String = isAuthority ? Self.authorityOrganization : "martlet"
    for (field, text) in [("O", organization), ("CN", commonName)] where !text.isEmpty {
      let name = X509_get_subject_name(new)
      let count = Int32(clamping: text.utf8.count)
      try Libcrypto.check(
        X509_NAME_add_entry_by_txt(name, field, MBSTRING_UTF8, text, count, -1, 0) == 1
      )
    }
    let signer: OpaquePointer? = issuer?.certificate.pointer ?? new
    try Libcrypto.check(X509_set_issuer_name(new, X509_get_subject_name(signer)) == 1)
    var context = X509V3_CTX()
    X509V3_set_ctx(&context, signer, new, nil, nil, 0)
    for (kind, value) in extensions(isSelfSigned: issuer == nil) where !value.isEmpty {
      let item = X509V3_EXT_nconf_nid(nil, &context, kind, value)
      defer { X509_EXTENSION_free(item) }
      try Libcrypto.check(item != nil && X509_add_ext(new, item, -1) == 1)
    }
    try hosts.add(to: new)
    try Libcrypto.check(X509_sign(new, (issuer?.key ?? key).pointer, EVP_sha256()) > 0)
    return try Libcrypto.text { PEM_write_bio_X509($0, new) }
  }

  /// In the syntax of x509v3_config(5). Strict verifiers require key usages and key identifiers in a chain.
  private func extensions(isSelfSigned: Bool) -> [(kind: Int32, value: String)] {
    let usage = (NID_ext_key_usage, extendedKeyUsage.joined(separator: ","))
    let identifier = (NID_subject_key_identifier, "hash")
    guard !isAuthority else {
      return [
        (NID_basic_constraints, "critical,CA:TRUE,pathlen:0"),
        (NID_key_usage, "critical,keyCertSign,cRLSign"), identifier,
      ]
    }
    let constraints = (NID_basic_constraints, "critical,CA:FALSE")
    // A self-signed certificate gets no key usage: one without the right to sign certificates would keep clients
    // from verifying the certificate by itself, and one with it would make an authority of it.
    guard !isSelfSigned else { return [constraints, usage] }
    return [
      constraints, (NID_key_usage, "critical,digitalSignature"),
      (NID_authority_key_identifier, "keyid:always"), identifier, usage,
    ]
  }
}
