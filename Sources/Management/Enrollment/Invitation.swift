package import MartletBase
package import MartletCrypto

/// The right of one machine to join a cluster.
///
/// The cluster keeps no record of it. Any member can verify its signature, and it works once because it names the new
/// member's ID, which a cluster accepts only once.
package struct Invitation: Hashable, Sendable {
  package var memberID: MemberID
  /// In seconds since 1970.
  package var expires: Int64
  package var isReadReplica: Bool

  /// The member ID and the expiry, big endian, and one byte for the kind.
  private static let termsBytes = 17
  private static let signatureBytes = 20
  static let signedBytes = termsBytes + signatureBytes

  package init(memberID: MemberID, expires: Int64, isReadReplica: Bool) {
    self.memberID = memberID
    self.expires = expires
    self.isReadReplica = isReadReplica
  }

  /// The secret of a token: the terms, followed by their HMAC.
  package func signed(with key: SecretKey) -> [UInt8] {
    var terms = withUnsafeBytes(of: memberID.rawValue.bigEndian) { Array($0) }
    terms += withUnsafeBytes(of: expires.bigEndian) { Array($0) }
    terms.append(isReadReplica ? 1 : 0)
    return terms + key.derived(for: "invitation", salt: terms).bytes.prefix(Self.signatureBytes)
  }

  /// Nil unless `secret` was signed with `key`.
  package init?(secret: [UInt8], verifyingWith key: SecretKey) {
    self.init(unverified: secret)
    // The time of the comparison must not depend on the position of the first difference.
    guard zip(signed(with: key), secret).reduce(0, { $0 | ($1.0 ^ $1.1) }) == 0 else { return nil }
  }

  /// Reads the terms of a secret, for its holder, who cannot verify them.
  init?(unverified secret: [UInt8]) {
    guard secret.count == Self.signedBytes else { return nil }
    func number(at offset: Int) -> UInt64 {
      secret[offset..<offset + 8].reduce(0) { $0 << 8 | UInt64($1) }
    }
    memberID = MemberID(number(at: 0))
    expires = Int64(bitPattern: number(at: 8))
    isReadReplica = secret[16] == 1
  }
}
