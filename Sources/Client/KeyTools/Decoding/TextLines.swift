/// Indented lines of limited number and size.
struct TextLines {
  private var bytes: [UInt8] = []
  private(set) var count = 0
  /// Whether something has been dropped. All later lines are dropped too.
  private(set) var isTruncated = false
  /// Whether the next line begins an item of a list, and so has a dash at the end of its indentation.
  var beginsItem = false

  static let bytesMax = 8 << 20
  static let countMax = 100_000

  /// `text` must be printable.
  mutating func add(_ text: [UInt8], indent: Int) {
    guard !isTruncated, count < Self.countMax, bytes.count + indent + text.count < Self.bytesMax
    else { return truncate() }
    if count > 0 { bytes.append(UInt8(ascii: "\n")) }
    bytes.append(contentsOf: repeatElement(UInt8(ascii: " "), count: indent))
    if beginsItem, indent >= 2 { bytes[bytes.count - 2] = UInt8(ascii: "-") }
    beginsItem = false
    bytes += text
    count += 1
  }

  mutating func add(_ text: String, indent: Int) { add(Array(text.utf8), indent: indent) }

  mutating func extendLastLine(_ text: String) {
    if !isTruncated { bytes += text.utf8 }
  }

  mutating func truncate() { isTruncated = true }

  /// The lines, without a final line end.
  var text: [UInt8] {
    isTruncated ? bytes + Array("\n# truncated: the value is too large to show".utf8) : bytes
  }
}
