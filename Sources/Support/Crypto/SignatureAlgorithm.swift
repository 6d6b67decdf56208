import CMartletLibcrypto

/// The ways to sign a JSON web token, by their names in RFC 7518 and 8037.
package enum SignatureAlgorithm: String, CaseIterable, Sendable {
  case rs256 = "RS256"
  case rs384 = "RS384"
  case rs512 = "RS512"
  case ps256 = "PS256"
  case ps384 = "PS384"
  case ps512 = "PS512"
  case es256 = "ES256"
  case es384 = "ES384"
  case es512 = "ES512"
  case eddsa = "EdDSA"
  case hs256 = "HS256"
  case hs384 = "HS384"
  case hs512 = "HS512"

  /// Whether who checks signatures has the same key as who signs.
  package var isSymmetric: Bool { rawValue.hasPrefix("HS") }

  /// RSA with the padding of PSS.
  var isPSS: Bool { rawValue.hasPrefix("PS") }

  /// The hash that is signed; nil when the algorithm has its own.
  var hash: OpaquePointer? {
    switch self {
    case .eddsa: nil
    case .rs256, .ps256, .es256, .hs256: EVP_sha256()
    case .rs384, .ps384, .es384, .hs384: EVP_sha384()
    case .rs512, .ps512, .es512, .hs512: EVP_sha512()
    }
  }

  /// The elliptic curve of the key, by libcrypto's name, and the bytes of each of the two numbers that a signature
  /// consists of; nil for other keys.
  var curve: (name: String, numberBytes: Int)? {
    switch self {
    case .es256: ("prime256v1", 32)
    case .es384: ("secp384r1", 48)
    case .es512: ("secp521r1", 66)
    default: nil
    }
  }
}
