import MartletBase
import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto

/// Prints the changes of `history`. It collects some, so that one request fetches their times and authors.
struct HistoryPrinter {
  private let connection: Connection
  private let printer: Printer
  private let decoder: ValueDecoder?
  private let showsOrigins: Bool
  private let showsKeys: Bool
  private var pending: [(key: [UInt8], change: KeyChanges.Change)] = []
  private var pendingBytes = 0
  /// The last decoded text of each key, with which its next version is compared.
  private var texts: [[UInt8]: [UInt8]] = [:]
  private var textBytes = 0

  private static let pendingMax = (count: 500, bytes: 4 << 20)
  /// Beyond this size, the texts are dropped, and the next version of each key is printed in full.
  private static let textBytesMax = 64 << 20

  init(
    connection: Connection,
    printer: Printer,
    decoder: ValueDecoder?,
    showsOrigins: Bool,
    showsKeys: Bool
  ) {
    self.connection = connection
    self.printer = printer
    self.decoder = decoder
    self.showsOrigins = showsOrigins
    self.showsKeys = showsKeys
  }

  mutating func add(
    _ change: KeyChanges.Change,
    of key: [UInt8],
    to list: inout ListPrinter
  ) async throws {
    pending.append((key, change))
    pendingBytes += key.count
    if case .put(let pair) = change { pendingBytes += pair.value.count }
    guard pending.count >= Self.pendingMax.count || pendingBytes >= Self.pendingMax.bytes else {
      return
    }
    try await flush(to: &list)
  }

  mutating func flush(to list: inout ListPrinter) async throws {
    let changes = pending.map { Martletpb.KeyChange(key: $0.key, revision: $0.change.revision) }
    let origins = showsOrigins ? try await connection.origins(of: changes) : nil
    for (place, (key, change)) in pending.enumerated() {
      var text: [UInt8]?
      if case .put(let pair) = change { text = decoder?.decode(pair.value)?.text }
      let previous = replaceText(of: key, with: text)
      try list.add(
        json(key, change, origins?[place], decoded: text),
        lines: line(key, change, origins?[place], showsValue: text == nil)
          + decodedLines(text, after: previous)
      )
    }
    pending = []
    pendingBytes = 0
  }

  /// Returns the key's previous text.
  private mutating func replaceText(of key: [UInt8], with text: [UInt8]?) -> [UInt8]? {
    let previous = texts.removeValue(forKey: key)
    if let previous { textBytes -= key.count + previous.count }
    guard let text else { return previous }
    if textBytes > Self.textBytesMax {
      texts = [:]
      textBytes = 0
    }
    texts[key] = text
    textBytes += key.count + text.count
    return previous
  }

  /// The lines below a change, each preceded by a line end: the whole text, or its differences from the previous one.
  private func decodedLines(_ text: [UInt8]?, after previous: [UInt8]?) -> [UInt8] {
    guard let text else { return [] }
    let changes = ChangeText(printer: printer, usesColour: Streams.usesColour)
    let lines =
      previous == nil ? changes.indented(text) : changes.decodedLines(old: previous, new: text)
    return lines.flatMap { [UInt8(ascii: "\n")] + $0 }
  }

  private func line(
    _ key: [UInt8],
    _ change: KeyChanges.Change,
    _ origin: Martletpb.ChangeOrigin?,
    showsValue: Bool
  ) -> [UInt8] {
    var words = [Array("\(change.revision)".utf8)]
    if let origin {
      words.append(Array((origin.time > 0 ? "\(Timestamp(milliseconds: origin.time))" : "-").utf8))
      words.append(Self.author(origin))
    }
    switch change {
    case .put(let pair):
      words.append(Array("PUT".utf8))
      if showsKeys { words.append(printer.line(key)) }
      guard showsValue else { break }
      if showsKeys { words.append(Array("=".utf8)) }
      words.append(printer.line(pair.value))
    case .delete:
      words.append(Array("DELETE".utf8))
      if showsKeys { words.append(printer.line(key)) }
    }
    return Array(words.joined(separator: [UInt8(ascii: " ")]))
  }

  /// One word, so that no user's name can imitate the other columns.
  private static func author(_ origin: Martletpb.ChangeOrigin) -> [UInt8] {
    guard let first = origin.author.first else {
      return Array((origin.isExpiry ? "(expired)" : "-").utf8)
    }
    let isPlain = !"(-\"".utf8.contains(first) && !origin.author.contains(UInt8(ascii: " "))
    return isPlain ? KeyText.line(origin.author) : Array(KeyText.quoted(origin.author).utf8)
  }

  private func json(
    _ key: [UInt8],
    _ change: KeyChanges.Change,
    _ origin: Martletpb.ChangeOrigin?,
    decoded: [UInt8]?
  ) -> JSONValue {
    var fields: [(name: String, value: JSONValue)] = [("revision", .integer(change.revision))]
    if showsKeys { fields.append(("key", .bytes(key))) }
    switch change {
    case .put(let pair):
      fields += [
        ("type", .string("PUT")), ("version", .integer(pair.version)),
        ("value", .bytes(pair.value)),
      ]
      if let decoded { fields.append(("decoded", .bytes(decoded))) }
      if pair.lease != 0 {
        fields.append(("lease", .string(Hex.encode(pair.lease))))
      }
    case .delete:
      fields.append(("type", .string("DELETE")))
    }
    guard let origin else { return .object(fields) }
    if origin.time > 0 {
      fields.append(("time", .string("\(Timestamp(milliseconds: origin.time))")))
    }
    if !origin.author.isEmpty { fields.append(("author", .bytes(origin.author))) }
    if origin.isExpiry { fields.append(("expired", .bool(true))) }
    return .object(fields)
  }
}
