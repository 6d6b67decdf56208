import MartletProto

/// Guesses whether a length-delimited field of unknown type is a message. The guess depends only on the field's own
/// bytes, so a change elsewhere in the object never alters it.
enum UntypedContent {
  /// Larger numbers are far more likely in random bytes than in a real message.
  private static let fieldNumberMax = 2047

  /// One line of text is never a message, although many names and image tags parse as one. Tabs and line ends are also
  /// the tag of field 1 and short lengths, so text with them is a message if it consists of length-delimited fields.
  static func isMessage(_ bytes: UnsafeRawBufferPointer) -> Bool {
    guard !bytes.isEmpty, WireFields.isMessage(bytes, where: { $0.number <= fieldNumberMax })
    else { return false }
    guard isText(bytes) else { return true }
    return bytes.contains { $0 < 0x20 } && WireFields(bytes).allSatisfy { $0.content != nil }
  }

  /// Whether the bytes are UTF-8 without ASCII control characters other than tabs and line ends.
  static func isText(_ bytes: UnsafeRawBufferPointer) -> Bool {
    bytes.allSatisfy { $0 >= 0x20 ? $0 != 0x7f : $0 == 0x09 || $0 == 0x0a || $0 == 0x0d }
      && String(validating: bytes, as: UTF8.self) != nil
  }

  /// The time in a message that looks like Kubernetes' `Time`: both of its fields, and a year from 2001 to 2099.
  static func time(_ bytes: UnsafeRawBufferPointer) -> String? {
    let fields = WireFields(bytes)
    guard bytes.count <= 12, fields.varint(2) != nil else { return nil }
    return ScalarText.time(fields, within: 1_000_000_000...4_102_444_799)
  }
}
