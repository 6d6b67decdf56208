import MartletBase
import MartletCrypto
package import MartletFiles

/// A small text file that is replaced atomically. Each line has a name, a space and a value. The last line is `check` with
/// the first 16 hex digits of SHA-256 over the other lines.
package struct RecordFile: Sendable {
  package typealias Fields = [String: String]

  package let path: String
  private let tree: any DirectoryTree

  private static let bytesMax = 16 << 20

  package init(_ path: String, in tree: any DirectoryTree = SystemTree()) {
    self.path = path
    self.tree = tree
  }

  package var exists: Bool { tree.isTaken(path) }

  /// Nil when the file is missing, unreadable or damaged.
  package func read() -> Fields? { try? readIfIntact() }

  /// Nil when the file is missing or damaged.
  package func readIfIntact() throws(FileError) -> Fields? {
    guard let bytes = try tree.read(path, bytesMax: Self.bytesMax) else { return nil }
    var fields = Fields()
    for line in bytes.split(separator: UInt8(ascii: "\n")).dropLast() {
      guard let space = line.firstIndex(of: UInt8(ascii: " ")) else { return nil }
      fields[String(decoding: line[..<space], as: UTF8.self)] =
        String(decoding: line[(space + 1)...], as: UTF8.self)
    }
    return Self.encoded(fields) == bytes ? fields : nil
  }

  /// Line feeds in values become spaces.
  package func write(_ fields: Fields) throws(FileError) {
    try tree.replace(path, with: Self.encoded(fields))
  }

  package func remove() throws(FileError) {
    guard exists else { return }
    try tree.remove(path)
    try tree.syncDirectory(Files.parent(of: path))
  }

  private static func encoded(_ fields: Fields) -> [UInt8] {
    var body: [UInt8] = []
    for (name, value) in fields.sorted(by: { $0.key < $1.key }) {
      body += "\(name) \(value)".utf8.map { $0 == UInt8(ascii: "\n") ? UInt8(ascii: " ") : $0 }
      body.append(UInt8(ascii: "\n"))
    }
    return body + "check \(Hex.encode(Digest.of(body, .sha256).prefix(8)))\n".utf8
  }
}
