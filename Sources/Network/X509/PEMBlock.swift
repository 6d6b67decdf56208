import CMartletLibcrypto

/// A block of a PEM file (RFC 7468).
package struct PEMBlock: Hashable {
  /// Such as `CERTIFICATE`.
  package let label: String
  /// The block alone, in the form that libraries read.
  package private(set) var text: [UInt8] = []
  /// Whether the content can be read only with a password.
  package private(set) var isEncrypted = false
  package private(set) var hasEnd = false

  private static let begin = "-----BEGIN ".utf8

  /// Finds the blocks, and removes what editors add and libcrypto rejects: invisible characters before a line, and empty lines.
  package static func all(in bytes: [UInt8]) -> [PEMBlock] {
    var blocks: [PEMBlock] = []
    for var line in bytes.split(whereSeparator: { $0 == 0x0a || $0 == 0x0d }) {
      line = line.drop { $0 <= UInt8(ascii: " ") || $0 > UInt8(ascii: "~") }
      if line.starts(with: begin) {
        let name = line.dropFirst(begin.count).prefix { $0 != UInt8(ascii: "-") }
        let label = String(decoding: name, as: UTF8.self)
        blocks.append(PEMBlock(label: label, isEncrypted: label.hasPrefix("ENCRYPTED")))
      }
      if !line.isEmpty, blocks.last?.hasEnd == false { blocks[blocks.count - 1].append(line) }
    }
    return blocks
  }

  private mutating func append(_ line: ArraySlice<UInt8>) {
    // The headers of old keys: `Proc-Type: 4,ENCRYPTED`.
    guard !line.contains(UInt8(ascii: ":")) else {
      isEncrypted = isEncrypted || line.firstRange(of: "ENCRYPTED".utf8) != nil
      return
    }
    text += line + [0x0a]
    hasEnd = line.starts(with: "-----END ".utf8)
  }

  /// The decoded content, usually DER; nil if the block is malformed.
  package var content: [UInt8]? {
    Libcrypto.reading(text) { input in
      var name: UnsafeMutablePointer<CChar>?
      var header: UnsafeMutablePointer<CChar>?
      var data: UnsafeMutablePointer<UInt8>? = nil
      var count: Int = 0
      guard PEM_read_bio(input, &name, &header, &data, &count) == 1 else { return nil }
      defer {
        CRYPTO_free(name, nil, 0)
        CRYPTO_free(header, nil, 0)
        CRYPTO_free(data, nil, 0)
      }
      return Array(UnsafeBufferPointer(start: data, count: count))
    }
  }
}
