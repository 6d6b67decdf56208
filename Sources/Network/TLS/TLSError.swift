/// Why TLS settings or files were rejected; `description` is meant for the operator.
package enum TLSError: Error, Hashable, CustomStringConvertible {
  case unreadable(file: String, reason: String)
  case badCertificate(file: String, reason: String)
  case badKey(file: String, reason: String)
  /// The key belongs to another certificate.
  case mismatch(certificateFile: String, keyFile: String)
  case badAuthorities(file: String, reason: String)
  case badRevocationList(file: String, reason: String)
  case unknownCipherSuite(String)
  /// A suite that Go knows and that is not built in here, because it is broken.
  case unsupportedCipherSuite(String)
  case unfitCipherSuites(String)
  case badVersions(oldest: String, newest: String)
  case cannotWrite(file: String, reason: String)
  case failed(String)

  /// The result of calls that create or encode keys and certificates.
  static func generating<Value>(_ body: () throws -> Value) throws(TLSError) -> Value {
    do {
      return try body()
    } catch {
      throw error as? TLSError ?? .failed("cannot generate a certificate: \(error)")
    }
  }

  package var description: String {
    switch self {
    case .unreadable(let file, _) where file.contains("PRIVATE KEY-----"):
      "expected the path of a file, found a private key itself"
    case .unreadable(let file, let reason): "cannot read \(file): \(reason)"
    case .badCertificate(let file, let reason): "\(file) holds no usable certificate: \(reason)"
    case .badKey(let file, let reason): "\(file) holds no usable private key: \(reason)"
    case .mismatch(let certificateFile, let keyFile):
      "the private key in \(keyFile) does not match the certificate in \(certificateFile)"
    case .badAuthorities(let file, let reason):
      "\(file) holds no usable CA certificates: \(reason)"
    case .badRevocationList(let file, let reason):
      "\(file) holds no usable revocation list: \(reason)"
    case .unknownCipherSuite(let name): "unexpected TLS cipher suite \(name.debugDescription)"
    case .unsupportedCipherSuite(let name):
      "TLS cipher suite \(name) is insecure and not supported; remove it"
    case .unfitCipherSuites(let reason): reason
    case .badVersions(let oldest, let newest):
      "the minimum TLS version, \(oldest), is higher than the maximum, \(newest)"
    case .cannotWrite(let file, let reason): "cannot write \(file): \(reason)"
    case .failed(let reason): reason
    }
  }
}
