import MartletBase
import MartletCrypto
package import MartletMembership

/// The token that `martletctl member invite` prints and `martlet join` takes.
///
/// Its text is `martlet1.` and, in unpadded base64 for URLs: the fingerprint, the secret, the
/// addresses separated by commas, and the first four bytes of the SHA-256 of these.
package struct JoinToken: Hashable, Sendable {
  /// The SHA-256 of the client authority's certificate.
  package var fingerprint: [UInt8]
  /// A signed `Invitation`.
  package var secret: [UInt8]
  /// Client URLs of the cluster.
  package var urls: [ServerURL]

  static let urlCountMax = 16
  private static let prefix = "martlet1."
  private static let scheme = "https://"
  private static let fingerprintBytes = 32
  private static let checksumBytes = 4

  package init(fingerprint: [UInt8], secret: [UInt8], urls: [ServerURL]) {
    self.fingerprint = fingerprint
    self.secret = secret
    self.urls = urls
  }

  /// Ignores the white space, quotation marks and characters beyond ASCII that copying may have added.
  package init(_ text: String) throws(SetupError) {
    let text = text.filter { $0.isASCII && !$0.isWhitespace && !"\"'".contains($0) }
    guard text.hasPrefix(Self.prefix) else {
      throw SetupError(
        "this is not a join token: it does not begin with \(Self.prefix.debugDescription). "
          + "`martletctl member invite` prints one."
      )
    }
    let damaged = SetupError("the token is truncated or altered. Copy the whole line again.")
    let addressesStart = Self.fingerprintBytes + Invitation.signedBytes
    guard let bytes = Base64.decode(text.utf8.dropFirst(Self.prefix.utf8.count)),
      bytes.count > addressesStart + Self.checksumBytes
    else { throw damaged }
    let content = Array(bytes.dropLast(Self.checksumBytes))
    guard bytes == content + Self.checksum(content) else { throw damaged }
    fingerprint = Array(content[..<Self.fingerprintBytes])
    secret = Array(content[Self.fingerprintBytes..<addressesStart])
    urls = String(decoding: content[addressesStart...], as: UTF8.self).split(separator: ",")
      .prefix(Self.urlCountMax).compactMap { try? ServerURL(Self.scheme + $0) }
    guard !urls.isEmpty else { throw damaged }
  }

  package var text: String {
    let addresses = urls.map { $0.description.dropFirst(Self.scheme.count) }.joined(separator: ",")
    let content = fingerprint + secret + addresses.utf8
    let encoded = Base64.encode(content + Self.checksum(content), isPadded: false)
    return Self.prefix + String(encoded.map { $0 == "+" ? "-" : $0 == "/" ? "_" : $0 })
  }

  /// The ID that the new member gets, as the settings record it.
  var invitedID: String { Invitation(unverified: secret)?.memberID.description ?? "" }

  private static func checksum(_ content: [UInt8]) -> [UInt8] {
    Array(Digest.of(content, .sha256).prefix(checksumBytes))
  }
}
