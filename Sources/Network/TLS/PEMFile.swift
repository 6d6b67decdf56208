import MartletX509

/// The blocks of a PEM file that must have some.
struct PEMFile {
  let blocks: [PEMBlock]

  /// Throws when there is no block in it, and when a block has no end.
  init(_ bytes: [UInt8]) throws(InvalidContent) {
    blocks = PEMBlock.all(in: bytes)
    if let open = blocks.first(where: { !$0.hasEnd }) {
      throw InvalidContent(reason: "the block \(open.label) has no END line")
    }
    guard !blocks.isEmpty else { throw InvalidContent(reason: Self.whatItIs(bytes)) }
  }

  /// Describes the apparent format of a file without PEM blocks.
  private static func whatItIs(_ bytes: [UInt8]) -> String {
    if bytes.allSatisfy({ $0 <= UInt8(ascii: " ") }) { return "it is empty" }
    if bytes[0] == 0x30 {
      return "it is in DER format; convert it to PEM with "
        + "openssl x509 -inform DER, or openssl pkey -inform DER for a key"
    }
    if bytes.contains(0) { return "it is binary or in UTF-16; save it as PEM in UTF-8" }
    return "it is not a PEM file: no -----BEGIN ...----- line found"
  }
}
