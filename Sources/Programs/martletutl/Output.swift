import ArgumentParser
import Glibc
import MartletBase
import MartletFiles
import MartletJSON
import MartletTerminal

/// The values of `--write-out`.
enum WriteOutFormat: String, ExpressibleByArgument, CaseIterable {
  case simple
  case table
  case json
  case fields
}

/// The command does not support the requested output format.
struct UnsupportedFormat: Error, CustomStringConvertible {
  let description: String
}

struct OutputOptions: ParsableArguments {
  @Option(
    name: [.customShort("w"), .customLong("write-out")],
    help: "The output format: fields, json, simple or table."
  )
  var writeOut = "simple"

  /// Throws `UnsupportedFormat`.
  func format() throws(UnsupportedFormat) -> WriteOutFormat {
    if let format = WriteOutFormat(rawValue: writeOut) { return format }
    throw UnsupportedFormat(
      description: writeOut == "protobuf"
        ? "protobuf not supported as output format" : "unsupported output format"
    )
  }

  /// The format for a list of records, which cannot be a table. Throws `UnsupportedFormat`.
  func listFormat() throws(UnsupportedFormat) -> WriteOutFormat {
    guard try format() != .table else {
      throw UnsupportedFormat(description: "table not supported as output format")
    }
    return try format()
  }

  /// The format for nested output: simple or JSON. Throws `UnsupportedFormat`.
  func documentFormat() throws(UnsupportedFormat) -> WriteOutFormat {
    guard try listFormat() != .fields else {
      throw UnsupportedFormat(description: "fields not supported as output format")
    }
    return try format()
  }
}

/// One named value in the output of a command.
struct Figure {
  enum Value {
    case number(Int64)
    case text(String)
    case flag(Bool)
  }

  /// The names of the value in tables (`title`), in the format `fields` (`field`) and in JSON (`key`).
  let title: String
  let field: String
  let key: String
  let value: Value
  /// The text in tables and in the simple format, which may differ from the value.
  let shown: String

  init(_ title: String, _ field: String, _ key: String, _ value: Value, shown: String? = nil) {
    self.title = title
    self.field = field
    self.key = key
    self.value = value
    self.shown = shown ?? value.plain
  }

  init(_ title: String, _ field: String, _ key: String, _ number: some BinaryInteger) {
    self.init(title, field, key, .number(Int64(clamping: number)))
  }
}

extension Figure.Value {
  var plain: String {
    switch self {
    case .number(let number): "\(number)"
    case .text(let text): text
    case .flag(let flag): "\(flag)"
    }
  }

  var json: JSONValue {
    switch self {
    case .number(let number): .integer(number)
    case .text(let text): .string(text)
    case .flag(let flag): .bool(flag)
    }
  }
}

/// Prints the results of commands.
enum Output {
  /// Omits figures that are nil. `simple` replaces the list of values in the simple format.
  static func print(_ figures: [Figure?], as format: WriteOutFormat, simple: String? = nil) {
    let figures = figures.compactMap { $0 }
    switch format {
    case .simple: printLine(simple ?? figures.map(\.shown).joined(separator: ", "))
    case .fields:
      for figure in figures { printLine("\"\(figure.field)\" : \(figure.value.plain)") }
    case .json:
      Swift.print(JSONValue.object(figures.map { ($0.key, $0.value.json) }).text(.numericReturn))
    case .table: printTable(figures)
    }
  }

  /// Prints text that may come from a store.
  static func printLine(_ text: String) {
    Swift.print(
      String(decoding: ControlCharacters.escapedOnTerminal(Array(text.utf8)), as: UTF8.self)
    )
  }

  /// Prints a table in the layout of Go's tablewriter, with centred titles and right-aligned cells.
  private static func printTable(_ figures: [Figure]) {
    let headings: [String] = figures.map { $0.title.uppercased() }
    Columns.framed(headings: headings, rows: [figures.map(\.shown)]).forEach(printLine)
  }

  /// Writes bytes to standard output, without a buffer.
  static func write(_ bytes: [UInt8]) throws(FileError) {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Glibc.write(STDOUT_FILENO, $0.baseAddress, $0.count) }
      guard count >= 0 || errno == EINTR else {
        throw FileError(operation: .write, path: "standard output", code: errno)
      }
      rest = rest.dropFirst(max(count, 0))
    }
  }

  /// Prints a note for the operator to standard error.
  static func note(_ text: String) {
    ProgressDisplay.abandon()
    StandardError.write("\(ControlCharacters.escaped(text))\n")
  }
}
