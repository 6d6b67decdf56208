import MartletFlags
import MartletKeyTools

/// The flags that decide which keys a file or a directory has.
enum SourceFlags {
  static let keyPrefix = Flag(
    "key-prefix",
    .string,
    "",
    "Beginning of every key, which the names in the file or directory omit"
  )

  static let all: [Flag] = [
    keyPrefix,
    Flag(
      "layout",
      "Layout of a file that is not an export: etcdctl, consul or nested; detected by default",
      values: .words(ImportOptions.Layout.allCases.map(\.rawValue))
    ),
    Flag(
      "leased",
      "Keys that had a lease: skip, renew for those of an export, or permanent for those of etcdctl's output",
      values: .words(ImportOptions.Leased.allCases.map(\.rawValue))
    ),
    Flag(
      "lists",
      "Lists in a nested file: index for one key per item, or comma for one key",
      values: .words(ImportOptions.Lists.allCases.map(\.rawValue))
    ),
    Flag(
      "nulls",
      "Null values in a nested file: skip or empty",
      values: .words(ImportOptions.Nulls.allCases.map(\.rawValue))
    ),
  ]

  static func options(_ flags: FlagValues) throws -> ImportOptions {
    func choice<Choice: RawRepresentable<String> & CaseIterable>(_ name: String) throws -> Choice? {
      guard !flags[name].isEmpty else { return nil }
      if let chosen = Choice(rawValue: flags[name]) { return chosen }
      let words: String = Choice.allCases.map(\.rawValue).joined(separator: " or ")
      throw Failure.badArguments(
        "unknown --\(name) \(GoText.quoted(flags[name])), expecting \(words)"
      )
    }
    var options = ImportOptions()
    options.layout = try choice("layout")
    options.leased = try choice("leased")
    options.lists = try choice("lists")
    options.nulls = try choice("nulls")
    options.prefix = RawText.bytes(flags[keyPrefix.name])
    return options
  }

  /// Opens and checks the source, and prints its warnings. Nil and `-` are standard input.
  static func source(_ path: String?, _ options: ImportOptions) throws -> KeySource {
    let source = try KeySource(path == "-" ? nil : path, options)
    for warning in source.warnings { Streams.warn("Warning: \(warning)") }
    return source
  }
}
