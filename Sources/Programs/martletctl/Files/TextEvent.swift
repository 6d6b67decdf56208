/// The next part of a file in JSON or YAML.
enum TextEvent: Equatable {
  case listStart, listEnd, mapStart, mapEnd
  /// A text, or a number or another word as it is written.
  case scalar([UInt8])
  /// Nothing: `null`, or a place without a value.
  case null
}

/// Reads a file part by part, so that a large one is never in memory as a whole.
protocol TextEventReader {
  /// The next part; nil at the end. Throws `TextDefect` when the file is damaged.
  func next() throws -> TextEvent?
  /// Where the last part was, counted from 1.
  var line: Int { get }
}

/// Why a file cannot be read.
struct TextDefect: Error, CustomStringConvertible {
  let reason: String
  var line: Int?

  var description: String { reason }
}
