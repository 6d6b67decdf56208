import MartletBase

/// The serial number of a client certificate, which shows the certificate's relation to others.
///
/// An original certificate and all its successors form a *family*, which has one record and is revoked as a whole. The
/// certificates carry that relation themselves, so the cluster needs no list of them:
///
///     original       20 random bytes
///     successor      the first 8 bytes of the original, `successorMark`, 8 random bytes
///     not renewable  8 random bytes, `finalMark`, 8 random bytes
package struct CertificateSerial: Hashable, Sendable {
  /// In lowercase hexadecimal.
  package let text: String

  private static let familyDigits: Int = 16
  private static let markedDigits: Int = 38
  private static let successorMark: String = "72656e"
  private static let finalMark: String = "656e64"

  package init(_ text: String) {
    self.text = text
  }

  /// A new serial number for a certificate that cannot be renewed.
  package static func makeFinal() -> Self {
    // The number is positive, and has no leading zero.
    let family: String = Hex.encode(UInt64.random(in: 1 << 62..<1 << 63))
    return Self(family + finalMark + Hex.encode(UInt64.random(in: 0 ... .max)))
  }

  /// The serial number of a successor.
  package func successor(random: UInt64) -> Self {
    Self(family + Self.successorMark + Hex.encode(random))
  }

  /// The digits that a renewal keeps. Related serial numbers have the same.
  package var family: String { String(text.prefix(Self.familyDigits)) }

  package var isSuccessor: Bool { has(Self.successorMark) }

  package var isRenewable: Bool { text.utf8.count >= Self.familyDigits && !has(Self.finalMark) }

  /// Whether both belong to one family. Two originals never do, whatever their first digits are.
  package func isRelated(to other: String) -> Bool {
    guard text.utf8.prefix(Self.familyDigits).elementsEqual(other.utf8.prefix(Self.familyDigits))
    else { return false }
    return text == other || isSuccessor || Self(other).isSuccessor
  }

  private func has(_ mark: String) -> Bool {
    text.utf8.count == Self.markedDigits
      && text.utf8.dropFirst(Self.familyDigits).starts(with: mark.utf8)
  }
}

extension Martletpb.CertificateRecord {
  /// Whether this is the record of the certificate with that serial number, or of its family.
  package func includes(_ serial: String) -> Bool {
    CertificateSerial(self.serial).isRelated(to: serial)
  }
}
