import MartletBase
import MartletJSON
import MartletRPC

/// Writes the response to a `GET` of a directory in pieces. Escapes can make that text six times as long as the values.
struct ListingWriter: Sendable {
  /// A directory whose children are being written.
  private struct Level {
    let directory: Node
    var writtenCount = 0
  }

  private static let pieceBytes: Int = 128 << 10

  private let now: Int64 = SystemTime.wallNanoseconds
  /// Nil once its beginning is written.
  private var root: Node?
  private var levels: [Level] = []

  init(_ directory: Node) {
    root = directory
  }

  /// The length of all remaining pieces. It takes as long as writing them.
  var length: Int {
    var rest = self
    var length = 0
    while let piece = rest.next() { length += piece.count }
    return length
  }

  /// Returns nil after the last piece.
  mutating func next() -> [UInt8]? {
    guard root != nil || !levels.isEmpty else { return nil }
    var writer = ByteWriter(capacity: 2 * Self.pieceBytes)
    if let root = root.take() {
      writer.append(text: #"{"action":"get","node":"#)
      begin(root, &writer)
    }
    while writer.count < Self.pieceBytes, let level = levels.last {
      guard level.writtenCount < level.directory.children.count else {
        levels.removeLast()
        level.directory.appendEnd(to: &writer)
        continue
      }
      if level.writtenCount > 0 { writer.append(byte: UInt8(ascii: ",")) }
      levels[levels.count - 1].writtenCount += 1
      begin(level.directory.children[level.writtenCount], &writer)
    }
    if levels.isEmpty { writer.append(text: "}\n") }
    return [UInt8](writer.bytes)
  }

  private mutating func begin(_ node: Node, _ writer: inout ByteWriter) {
    node.appendBeginning(to: &writer, now: now)
    if node.children.isEmpty {
      node.appendEnd(to: &writer)
    } else {
      levels.append(Level(directory: node))
    }
  }
}
