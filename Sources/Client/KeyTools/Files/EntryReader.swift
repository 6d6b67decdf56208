import MartletJSON
import MartletYAML

/// Reads keys from a file in JSON or YAML: a list of items as `export` writes it, or one of the `ImportOptions.Layout`s.
package struct EntryReader {
  private enum Place {
    case top
    case items(isInResponse: Bool)
    /// Among the fields of a response of etcdctl.
    case response
    case leaves(LeafReader)
  }

  /// The text is valid, but has a scalar where keys must begin.
  private struct NoKeys: Error {}

  private let file: TextFile
  private let events: any TextEventReader
  private let options: ImportOptions
  /// Nil takes a list for an export, and an object as nested.
  private let layout: ImportOptions.Layout?
  private var place = Place.top
  /// Whether all of etcdctl's keys have lacked a value; nil before the first.
  private var lacksValues: Bool?
  /// Whether all of etcdctl's keys were binary; nil before the first.
  private var lacksTextKeys: Bool?
  /// Whether there was anything but blanks and comments.
  package private(set) var hasContent = false
  /// The number of Consul's keys with flags, which etcd's keys do not have.
  package private(set) var flaggedCount = 0
  /// Whether the last response of etcdctl was cut off by a limit.
  package private(set) var isPartial = false

  /// Reads the file from its beginning.
  package init(_ file: TextFile, _ options: ImportOptions) throws {
    self.file = file
    self.options = options
    let isJSON: Bool = try Self.isJSON(file)
    // The reading itself reports a syntax error, with its line.
    layout = options.layout ?? (try? Self.foreignLayout(of: Self.events(of: file, isJSON: isJSON)))
    events = try Self.events(of: file, isJSON: isJSON)
  }

  private static func events(of file: TextFile, isJSON: Bool) throws -> any TextEventReader {
    try file.rewind()
    return isJSON
      ? JSONStreamReader(stringBytesMax: KeyEntry.valueBytesMax, input: file.next)
      : YAMLParser(input: file.next)
  }

  /// Recognizes the files of Consul and etcdctl by their first fields, in any order.
  private static func foreignLayout(of events: any TextEventReader) throws -> ImportOptions.Layout?
  {
    /// Reads an object of scalars up to the field.
    func hasField(_ wanted: String) throws -> Bool {
      guard try events.next() == .objectStart else { return false }
      while let name = try events.nextField() {
        if name == wanted { return true }
        _ = try events.nextScalar(of: name)
      }
      return false
    }
    let first: JSONEvent? = try events.next()
    if first == .arrayStart { return try hasField("flags") ? .consul : nil }
    guard first == .objectStart else { return nil }
    while let name = try events.nextField() {
      switch name {
      case "header": if try hasField("cluster_id") { return .etcdctl }
      case "kvs": return try events.next() == .arrayStart ? .etcdctl : nil
      case "count", "more": _ = try events.nextScalar(of: name)
      default: return nil
      }
    }
    return nil
  }

  /// A text that begins with a bracket is JSON, unless it is invalid as such and meant as YAML: its file is named so, or
  /// its first word has no double quotes. Other invalid JSON stays an error, because YAML might accept and misread it.
  private static func isJSON(_ file: TextFile) throws -> Bool {
    try file.rewind()
    var start: [UInt8] = []
    while start.isEmpty {
      let piece: [UInt8] = try file.next()
      if piece.isEmpty { return true }
      start = Array(piece.drop { $0 <= 0x20 })
    }
    guard "[{".utf8.contains(start[0]) else { return false }
    let word: ArraySlice<UInt8> = start.drop { $0 <= 0x20 || "[{".utf8.contains($0) }
    let isJSONLike: Bool =
      ["\"", "]", "}", "//", "/*", "\u{201C}", "\u{201D}", "\u{201E}"].contains {
        word.starts(with: $0.utf8)
      }
    guard !isJSONLike || file.name.hasSuffix(".yaml") || file.name.hasSuffix(".yml") else {
      return true
    }
    let events: any TextEventReader = try events(of: file, isJSON: true)
    do {
      while try events.next() != nil {}
      return true
    } catch is JSONSyntaxError {
      return false
    }
  }

  /// The next key; nil at the end.
  package mutating func next() throws -> KeyEntry? {
    func failure(_ reason: String, line: Int) -> InputError {
      InputError(.content, "\(file.name), line \(line): \(reason)")
    }
    do {
      guard var entry = try read() else { return nil }
      guard !entry.key.isEmpty else { throw TextDefect(reason: "a key is missing or empty") }
      entry.key.insert(contentsOf: options.prefix, at: 0)
      return entry
    } catch let error as TextDefect {
      throw failure(error.reason, line: events.line)
    } catch let error as JSONSyntaxError {
      throw failure("invalid JSON: \(error)", line: events.line)
    } catch let error as YAMLSyntaxError {
      throw error.inputError ?? explained(error.reason, line: error.line)
    } catch is NoKeys {
      throw explained("expected a list of keys or an object with keys", line: events.line)
    }
  }

  /// Looks for the cause in the file's first piece, which is the whole of any file that a person has written.
  private func explained(_ reason: String, line: Int) -> InputError {
    try? file.rewind()
    let cause = SyntaxCause(
      ofErrorIn: line,
      String(decoding: (try? file.next()) ?? [], as: UTF8.self)
    )
    let advice: String = cause.map { "; \($0.advice)" } ?? ""
    return InputError(.content, "\(file.name), line \(cause?.line ?? line): \(reason)\(advice)")
  }

  private mutating func read() throws -> KeyEntry? {
    while true {
      switch place {
      case .top:
        guard let event = try events.next() else {
          try checkResponses()
          return nil
        }
        hasContent = true
        isPartial = false
        place = try place(after: event)
      case .items(let isInResponse):
        switch try events.next() {
        case .objectStart: if let entry = try item() { return entry }
        case .arrayEnd: place = isInResponse ? .response : .top
        default: throw NoKeys()
        }
      case .response: try readResponseField()
      case .leaves(var leaves):
        place = .top
        guard let entry = try leaves.next() else { continue }
        place = .leaves(leaves)
        return entry
      }
    }
  }

  private func place(after event: JSONEvent) throws -> Place {
    switch (event, layout) {
    case (.null, _): return .top
    case (.arrayStart, .nested): return .leaves(LeafReader(events, isList: true, options))
    case (.arrayStart, _): return .items(isInResponse: false)
    case (.objectStart, .etcdctl): return .response
    case (.objectStart, .consul): throw TextDefect(reason: "Consul's export is a list")
    case (.objectStart, _): return .leaves(LeafReader(events, isList: false, options))
    default: throw NoKeys()
    }
  }

  private mutating func readResponseField() throws {
    guard let name = try events.nextField() else {
      place = .top
      return
    }
    switch (name, try events.next()) {
    case ("kvs", .arrayStart): place = .items(isInResponse: true)
    case ("header", .objectStart):
      while let field = try events.nextField() { _ = try events.nextScalar(of: field) }
    case ("more", .scalar(let word)): isPartial = word.elementsEqual("true".utf8)
    case ("count", .scalar): break
    default:
      throw TextDefect(
        reason: "the output of `etcdctl get` has no such field \(name.debugDescription); for one "
          + "key per leaf, add --layout nested"
      )
    }
  }

  /// Nil if the key is skipped.
  private mutating func item() throws -> KeyEntry? {
    switch layout {
    case .consul:
      let item = try KeyItem(events, known: KeyItem.consulFields)
      if item.isNonzero("flags") { flaggedCount += 1 }
      return try item.consulEntry()
    case .etcdctl:
      let item = try KeyItem(events, known: KeyItem.etcdctlFields)
      let entry: KeyEntry = try item.etcdctlEntry()
      lacksValues = lacksValues != false && entry.value.isEmpty
      lacksTextKeys = lacksTextKeys != false && Self.isBinary(entry.key)
      guard item.isNonzero("lease"), options.leased != .permanent else { return entry }
      guard options.leased != .skip else { return nil }
      throw TextDefect(
        reason: "\(KeyText.quoted(entry.key)) has a lease, whose TTL is not in the file; add "
          + "--leased skip or --leased permanent"
      )
    case .nested, nil: return try KeyItem(events, known: KeyItem.exportFields).exportEntry()
    }
  }

  private static func isBinary(_ key: [UInt8]) -> Bool {
    key.contains { $0 < 0x20 } || String(validating: key, as: UTF8.self) == nil
  }

  /// The output of `get --keys-only` would erase values, and that of `get --text` may happen to be valid base64.
  private func checkResponses() throws(TextDefect) {
    guard options.layout == nil else { return }
    if lacksTextKeys == true {
      throw TextDefect(
        reason: "all keys are binary in base64; if the file is from `get --text`, write it "
          + "without that flag, and otherwise add --layout etcdctl"
      )
    }
    if lacksValues == true {
      throw TextDefect(
        reason: "no key has a value, as with `get --keys-only`; to import empty values, add "
          + "--layout etcdctl"
      )
    }
  }
}
