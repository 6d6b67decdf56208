import MartletBase

/// Why the content of a certificate, key or revocation file cannot be used.
package struct InvalidContent: Error, Hashable, CustomStringConvertible {
  package let reason: String

  package var description: String { reason }
}

/// The blocks of a PEM file (RFC 7468), parsed leniently: with text around the blocks, with a byte
/// order mark, indented, with the line ends of Windows.
struct PEMFile {
  struct Block: Hashable {
    /// As `CERTIFICATE`.
    var label: String
    /// The block alone, in the form that every library reads.
    var text: [UInt8]
    /// Whether the content can be read only with a password.
    var isEncrypted = false

    /// The decoded content, usually DER; nil when it is not base64.
    var binary: [UInt8]? {
      Base64.decode(text.split(separator: 0x0a).dropFirst().dropLast().joined())
    }
  }

  private(set) var blocks: [Block] = []

  private static let begin = Array("-----BEGIN ".utf8)
  private static let end = Array("-----END ".utf8)
  private static let dashes = Array("-----".utf8)
  private static let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]
  private static let columns = 64

  /// Throws when there is no block in it, and when a block has no end.
  init(_ bytes: [UInt8]) throws(InvalidContent) {
    var open: Block?
    var body: [UInt8] = []
    for line in bytes.split(whereSeparator: { $0 == 0x0a || $0 == 0x0d }) {
      // Concatenated files have byte order marks in the middle.
      let line = Self.trimmed(line.starts(with: Self.byteOrderMark) ? line.dropFirst(3) : line)
      if let label = Self.label(line, after: Self.begin) {
        guard open == nil else { break }
        open = Block(label: label, text: [], isEncrypted: label == "ENCRYPTED PRIVATE KEY")
        body = []
      } else if var block = open {
        if Self.label(line, after: Self.end) == block.label {
          block.text = Self.text(block.label, body)
          blocks.append(block)
          open = nil
        } else if line.contains(UInt8(ascii: ":")) {
          // The headers of old keys: `Proc-Type: 4,ENCRYPTED`.
          open?.isEncrypted = block.isEncrypted || line.suffix(9) == Array("ENCRYPTED".utf8)[...]
        } else {
          body += line
        }
      }
    }
    if let open { throw InvalidContent(reason: "the block \(open.label) has no END line") }
    guard !blocks.isEmpty else { throw InvalidContent(reason: Self.whatItIs(bytes)) }
  }

  /// Describes the apparent format of a file without PEM blocks.
  private static func whatItIs(_ bytes: [UInt8]) -> String {
    if trimmed(bytes[...]).isEmpty { return "it is empty" }
    let isUTF16 = bytes.starts(with: [0xff, 0xfe]) || bytes.starts(with: [0xfe, 0xff])
    if isUTF16 || 3 * bytes.prefix(64).count(where: { $0 == 0 }) > min(bytes.count, 64) {
      return "it is invalid UTF-16; save it as UTF-8"
    }
    if bytes[0] == 0x30 {
      return "it is in DER format; convert it to PEM with "
        + "openssl x509 -inform DER, or openssl pkey -inform DER for a key"
    }
    return "it is not a PEM file: no -----BEGIN ...----- line found"
  }

  private static func trimmed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    let isSpace = { (byte: UInt8) in byte == 0x20 || (0x09...0x0d).contains(byte) }
    var line = line.drop(while: isSpace)
    while let last = line.last, isSpace(last) { line.removeLast() }
    return line
  }

  /// `CERTIFICATE` of `-----BEGIN CERTIFICATE-----`.
  private static func label(_ line: ArraySlice<UInt8>, after start: [UInt8]) -> String? {
    guard line.starts(with: start), line.suffix(dashes.count) == dashes[...],
      line.count >= start.count + dashes.count
    else { return nil }
    return String(validating: line.dropFirst(start.count).dropLast(dashes.count), as: UTF8.self)
  }

  private static func text(_ label: String, _ body: [UInt8]) -> [UInt8] {
    var text = Array("-----BEGIN \(label)-----\n".utf8)
    var rest = body[...]
    while !rest.isEmpty {
      text += rest.prefix(columns)
      text.append(0x0a)
      rest = rest.dropFirst(columns)
    }
    return text + Array("-----END \(label)-----\n".utf8)
  }
}
