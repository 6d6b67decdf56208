import MartletBase

/// The encoding of `grpc-message`: printable ASCII as it is, every other byte and `%` as `%XX`.
package enum StatusMessage {
  package static func encode(_ text: String) -> String {
    var encoded: String = PercentCoding.encode(text.utf8) {
      $0 >= 0x20 && $0 <= 0x7E && $0 != UInt8(ascii: "%")
    }
    // HTTP/2 forbids spaces at the ends of a header's value.
    if encoded.first == " " { encoded = "%20" + encoded.dropFirst() }
    if encoded.last == " " { encoded = encoded.dropLast() + "%20" }
    return encoded
  }

  /// Bytes that are not UTF-8 become replacement characters: a peer's error text is never an error itself.
  package static func decode(_ bytes: UnsafeRawBufferPointer) -> String {
    String(decoding: PercentCoding.decode(bytes), as: UTF8.self)
  }
}
