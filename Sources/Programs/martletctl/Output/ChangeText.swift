import MartletJSON
import MartletKeyTools
import MartletProto

/// The difference between two values of a key, for people and for programs.
struct ChangeText {
  let printer: Printer
  let usesColour: Bool

  /// One line for a key that is new or gone, and two for one that has changed. Values with several lines are
  /// compared line by line.
  func lines(old: Mvccpb.KeyValue?, new: Mvccpb.KeyValue?) -> [UInt8] {
    let lineEnd = UInt8(ascii: "\n")
    let hasLines = [old, new].contains { $0?.value.contains(lineEnd) ?? false }
    let isText = [old, new].allSatisfy { $0.map { EditCommand.isText($0.value) } ?? true }
    if hasLines, isText, !printer.isHex, let key = (new ?? old)?.key {
      let sign = old == nil ? "+ " : new == nil ? "- " : "~ "
      let difference = LineDifference(old?.value, new?.value)
      let lines = difference.lines.map(line)
      return Array(
        ([coloured(sign, Array(sign.utf8) + printer.line(key))] + lines).joined(separator: [lineEnd]
        )
      )
    }
    let sides = [("- ", old), ("+ ", new)].compactMap { sign, pair -> [UInt8]? in
      guard let pair else { return nil }
      let text = printer.line(pair.key) + Array(" = ".utf8) + printer.line(pair.value)
      return coloured(sign, Array(sign.utf8) + text)
    }
    return Array(sides.joined(separator: [lineEnd]))
  }

  private func line(_ line: LineDifference.Line) -> [UInt8] {
    let text = KeyText.line(Array(line.text))
    return switch line.kind {
    case .same: Array("      ".utf8) + text
    case .removed: coloured("- ", Array("    - ".utf8) + text)
    case .added: coloured("+ ", Array("    + ".utf8) + text)
    case .gap: Array("      ...".utf8)
    }
  }

  private func coloured(_ sign: String, _ text: [UInt8]) -> [UInt8] {
    let colours = ["- ": 31, "+ ": 32]
    guard usesColour, let colour = colours[sign] else { return text }
    return Array("\u{1b}[\(colour)m".utf8) + text + Array("\u{1b}[0m".utf8)
  }

  static func json(old: Mvccpb.KeyValue?, new: Mvccpb.KeyValue?) -> JSONValue {
    var fields: [(name: String, value: JSONValue)] = [("key", .bytes((new ?? old)?.key ?? []))]
    if let old { fields.append(("old", .bytes(old.value))) }
    if let new { fields.append(("new", .bytes(new.value))) }
    return .object(fields)
  }
}
