import MartletBase
import MartletCrypto
import MartletJSON

/// JSON web tokens (RFC 7519) as etcd makes them: a header, claims and a signature, each in base64.
enum SignedToken {
  private struct Header: Decodable {
    let alg: String
  }

  struct Claims: Decodable {
    enum CodingKeys: String, CodingKey {
      case username, revision
      case begin = "nbf"
      case end = "exp"
    }

    var username: String
    var revision: UInt64
    /// From when the token is good, in seconds since 1970; nil when it is from the start.
    var begin: Double?
    /// Until when; nil when it has no end.
    var end: Double?
  }

  private static let dot = UInt8(ascii: ".")

  static func text(
    _ claims: Claims,
    _ method: SignatureAlgorithm,
    _ key: SignatureKey
  ) throws(SignatureKey.Failure) -> String {
    let header: JSONValue = ["alg": .string(method.rawValue), "typ": .string("JWT")]
    let body: JSONValue = [
      "username": .string(claims.username), "revision": .integer(claims.revision),
      "nbf": claims.begin.map { .integer(Int64($0)) },
      "exp": claims.end.map { .integer(Int64($0)) },
    ]
    let signed = "\(encode(header.encoded())).\(encode(body.encoded()))"
    return "\(signed).\(encode(try key.signature(of: Array(signed.utf8))))"
  }

  /// The claims of a token; nil when it is not signed with this key, or by another method than this one, whatever
  /// its header says.
  static func claims(
    in token: [UInt8],
    _ method: SignatureAlgorithm,
    _ key: SignatureKey
  ) -> Claims? {
    let parts = token.split(separator: dot, omittingEmptySubsequences: false)
    // Nothing is parsed before the signature is verified.
    guard parts.count == 3, let signature = Base64.decode(parts[2]),
      key.isSignature(signature, of: Array(token[..<parts[1].endIndex])),
      decode(Header.self, from: parts[0])?.alg == method.rawValue
    else { return nil }
    return decode(Claims.self, from: parts[1])
  }

  private static func decode<Value: Decodable>(
    _ type: Value.Type,
    from part: ArraySlice<UInt8>
  ) -> Value? {
    Base64.decode(part).flatMap { try? JSONDocument.decode(type, from: $0) }
  }

  /// Base64 for URLs.
  private static func encode(_ bytes: [UInt8]) -> String {
    let text = Base64.encode(bytes, isPadded: false).utf8.map { byte in
      switch byte {
      case UInt8(ascii: "+"): UInt8(ascii: "-")
      case UInt8(ascii: "/"): UInt8(ascii: "_")
      default: byte
      }
    }
    return String(decoding: text, as: UTF8.self)
  }
}
