import CNIOBoringSSL
import NIOSSL

/// The fields of a certificate (RFC 5280, section 4.1), parsed regardless of its key. The
/// certificate library cannot read a certificate with a short RSA key.
struct CertificateFields {
  let issuer: Name
  let subject: Name
  private(set) var hosts = HostNames()
  /// The tags of the alternative names that are not hosts.
  private(set) var otherNameTags: Set<UInt32> = []
  private(set) var nameConstraints: NameConstraints?
  private(set) var hasPolicyConstraints = false
  /// Whether the signature algorithm is vulnerable to collisions.
  let hasWeakSignature: Bool
  /// The permitted uses of the key; nil when the extension is absent.
  private(set) var extendedKeyUsage: [String]?

  /// A distinguished name.
  struct Name {
    /// Its encoding; equal names have equal ones.
    let bytes: ArraySlice<UInt8>
    /// The last common name; nil when there is none or it is empty.
    private(set) var commonName: String?
    private(set) var organization: String?

    /// A human-readable form.
    var description: String {
      (commonName ?? organization).map(\.debugDescription) ?? "an unnamed subject"
    }
  }

  /// RSA with MD5 and SHA-1, DSA and ECDSA with SHA-1.
  private static let weakAlgorithms: Set = [
    "1.2.840.113549.1.1.4", "1.2.840.113549.1.1.5", "1.2.840.10040.4.3", "1.2.840.10045.4.1",
  ]

  init(_ certificate: NIOSSLCertificate) throws {
    try self.init(derEncoded: certificate.toDERBytes())
  }

  init(derEncoded bytes: [UInt8]) throws(DERElement.Malformed) {
    guard let body = try DERElement(bytes).parts.first else { throw DERElement.Malformed() }
    var fields = try body.parts[...]
    // version [0] OPTIONAL, serialNumber, signature, issuer, validity, subject, subjectPublicKeyInfo
    if fields.first?.tag == DERElement.context(0, isConstructed: true) { fields.removeFirst() }
    guard fields.count >= 6 else { throw DERElement.Malformed() }
    let algorithm = try fields[fields.startIndex + 1].parts.first?.identifier
    hasWeakSignature = algorithm.map(Self.weakAlgorithms.contains) ?? true
    issuer = try Name(fields[fields.startIndex + 2])
    subject = try Name(fields[fields.startIndex + 4])
    let extensions = fields.first { $0.tag == DERElement.context(3, isConstructed: true) }
    for element in try extensions?.parts.first?.parts ?? [] { try read(element) }
  }

  /// One extension: extnID, critical DEFAULT FALSE, extnValue.
  private mutating func read(_ element: DERElement) throws(DERElement.Malformed) {
    let parts = try element.parts
    guard let first = parts.first, let last = parts.last else { throw DERElement.Malformed() }
    switch try first.identifier {
    case "2.5.29.17":
      for name in try last.inside {
        switch name.tag {
        case DERElement.context(2):
          hosts.names.append(String(decoding: name.content, as: UTF8.self))
        case DERElement.context(7): hosts.addresses.append(Array(name.content))
        default: otherNameTags.insert(name.tag)
        }
      }
    case "2.5.29.30": nameConstraints = try NameConstraints(last.inside)
    case "2.5.29.36": hasPolicyConstraints = true
    case "2.5.29.37":
      var usage: [String] = []
      for purpose in try last.inside { usage.append(try purpose.identifier) }
      extendedKeyUsage = usage
    default: break
    }
  }
}

extension CertificateFields.Name {
  fileprivate init(_ element: DERElement) throws(DERElement.Malformed) {
    bytes = element.bytes
    for set in try element.parts {
      for attribute in try set.parts {
        let parts = try attribute.parts
        guard parts.count == 2 else { throw DERElement.Malformed() }
        switch try parts[0].identifier {
        case "2.5.4.3": commonName = Self.text(parts[1])
        case "2.5.4.10": organization = Self.text(parts[1])
        default: break
        }
      }
    }
  }

  /// A string of any of the kinds that names are made of; nil when it is empty or none.
  private static func text(_ element: DERElement) -> String? {
    let bytes = element.content
    let text: String?
    switch element.tag {
    case CBS_ASN1_UTF8STRING, CBS_ASN1_PRINTABLESTRING, CBS_ASN1_IA5STRING, CBS_ASN1_NUMERICSTRING:
      text = String(validating: bytes, as: UTF8.self)
    case CBS_ASN1_T61STRING:
      text = String(String.UnicodeScalarView(bytes.map { Unicode.Scalar($0) }))
    case CBS_ASN1_BMPSTRING:
      let units = stride(from: bytes.startIndex, to: bytes.endIndex - 1, by: 2).map {
        UInt16(bytes[$0]) << 8 | UInt16(bytes[$0 + 1])
      }
      text = String(validating: units, as: UTF16.self)
    default: text = nil
    }
    return text?.isEmpty == false ? text : nil
  }
}
