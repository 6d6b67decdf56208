import MartletBase

/// The serial number of a client certificate, which shows the certificate's relation to others.
///
/// An original certificate and all its successors form a *family*, which has one record and is revoked as a whole. The
/// certificates carry that relation themselves, so the cluster needs no list of them:
///
///     not renewable  20 random bytes
///     original       8 random bytes, `originalMark`, 8 random bytes
///     successor      the first 8 bytes of the original, `successorMark`, 8 random bytes
package struct CertificateSerial: Hashable, Sendable {
  /// In lowercase hexadecimal.
  package let text: String

  private static let familyDigits: Int = 16
  private static let markedDigits: Int = 38
  private static let successorMark: String = "72656e"
  private static let originalMark: String = "6f7267"

  package init(_ text: String) {
    self.text = text
  }

  /// The serial number of a renewable certificate that begins a family.
  package static func original(
    family: UInt64 = .random(in: 0 ... .max),
    random: UInt64 = .random(in: 0 ... .max)
  ) -> Self {
    // The number is positive, and has no leading zero.
    Self(Hex.encode(family % (1 << 62) + 1 << 62) + originalMark + Hex.encode(random))
  }

  /// The serial number of a successor.
  package func successor(random: UInt64) -> Self {
    Self(family + Self.successorMark + Hex.encode(random))
  }

  /// The digits that a renewal keeps. Related serial numbers have the same.
  package var family: String { String(text.prefix(Self.familyDigits)) }

  package var isSuccessor: Bool { has(Self.successorMark) }

  package var isRenewable: Bool { isSuccessor || has(Self.originalMark) }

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
