/// The formats of `--write-out`.
enum OutputFormat: String, Sendable, CaseIterable {
  case simple, json, fields, table, protobuf

  /// The formats that a command supports.
  struct Set: Sendable {
    let formats: [OutputFormat]

    /// All formats are accepted.
    static let any = Set(formats: OutputFormat.allCases)
    /// The command always prints text. `--write-out` is not even checked.
    static let unchecked = Set(formats: [])
    static let withoutTable = Set(formats: [.simple, .json, .fields, .protobuf])
    static let withoutProtobuf = Set(formats: [.simple, .json, .fields, .table])
    /// For commands that print a list, whose items are lines or JSON.
    static let lists = Set(formats: [.simple, .json])
    /// For commands whose result has no `fields` or `table` format.
    static let basic = Set(formats: [.simple, .json, .protobuf])
  }

  /// Throws when there is no such format, or when the command does not support it.
  static func named(_ name: String, among set: Set) throws -> OutputFormat {
    if set.formats.isEmpty { return .simple }
    guard let format = OutputFormat(rawValue: name) else {
      throw Failure(.badFeature, "unsupported output format")
    }
    guard set.formats.contains(format) else {
      throw Failure(.badFeature, "\(name) not supported as output format")
    }
    return format
  }
}
