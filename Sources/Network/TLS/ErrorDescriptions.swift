// The messages of this target's errors.

extension RevocationList.Unusable: CustomStringConvertible {
  package var description: String { reason }
}

extension DERElement.Malformed: CustomStringConvertible {
  var description: String { "the DER encoding is malformed" }
}

extension PEMFile.Unreadable: CustomStringConvertible {
  var description: String { reason }
}

extension CertificateRejection: CustomStringConvertible {
  var description: String { reason }
}
