import MartletBase
import MartletCrypto
import MartletJSON

/// JSON web tokens (RFC 7519) as etcd makes them: a header, claims and a signature, each in base64.
enum SignedToken {
  struct Claims {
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
    guard parts.count == 3, let header = object(parts[0]),
      (try? header.text("alg")) == method.rawValue, let signature = Base64.decode(parts[2]),
      key.isSignature(signature, of: Array(token[..<parts[1].endIndex])),
      let claims = object(parts[1])
    else { return nil }
    return try? Claims(claims)
  }

  private static func object(_ part: ArraySlice<UInt8>) -> JSONObject? {
    Base64.decode(part).flatMap { try? JSONObject($0) }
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

extension SignedToken.Claims {
  fileprivate init(_ object: JSONObject) throws(JSONObject.Mismatch) {
    guard let username = try object.text("username"),
      let revision: UInt64 = try object.integer("revision")
    else { throw JSONObject.Mismatch() }
    self.username = username
    self.revision = revision
    begin = try object.number("nbf")
    end = try object.number("exp")
  }
}
