import Glibc
import MartletBase
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletTerminal

/// Prints the preview and the result of `undo`: lines for people, or one JSON object.
final class UndoPrinter {
  /// Whether every change is printed when it is found. Otherwise the first ones are printed after the comparison.
  let listsAll: Bool
  private let printer: Printer
  private let prefix: [UInt8]
  private let isJSON: Bool
  private let write: ([UInt8]) -> Void
  private var list: ListPrinter
  private var heldLines: [UInt8] = []
  private var listed = UndoCounts()

  /// The limit applies to each action, so that many restored keys do not hide a few deleted ones.
  private static let listedMax = 100
  private static let valueBytesMax = 60
  private static let colours: [UndoChange.Action: Int] = [.restore: 32, .revert: 33, .delete: 31]
  private let usesColour = Streams.usesColour

  init(_ invocation: Invocation, prefix: [UInt8], isDryRun: Bool) {
    printer = invocation.printer
    self.prefix = prefix
    isJSON = invocation.format == .json
    listsAll = isDryRun || isJSON
    // A closed standard output ends the process with success, which must not happen before the keys are written.
    let file = isDryRun ? STDOUT_FILENO : fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1)
    var opening = isJSON ? Array(#"{"changes":"#.utf8) : []
    let write = { (bytes: [UInt8]) in
      Streams.write(opening + bytes, to: file)
      opening = []
    }
    self.write = write
    list = ListPrinter(isJSON: isJSON, to: write)
  }

  static func keys(_ count: Int) -> String { count == 1 ? "1 key" : "\(count) keys" }

  // MARK: Preview

  func add(_ change: UndoChange) throws {
    if listsAll {
      let item = isJSON ? Self.json(change) : .null
      let text = isJSON ? [] : line(change)
      try list.add(item, lines: text)
    } else if listed[change.action] < Self.listedMax {
      listed[change.action] += 1
      heldLines += line(change) + [UInt8(ascii: "\n")]
    }
  }

  func finishPreview(_ plan: UndoPlan) throws {
    try list.finish()
    if plan.omitsV2Keys {
      Streams.warn(
        "Warning: the keys of the v2 API are not included; their prefix is \(UndoScope.v2Prefix)/"
      )
    }
    if let suggested = plan.suggestedPrefix {
      Streams.warn(
        "Warning: no key has this prefix; for the v2 directory, use \(KeyText.quoted(suggested))"
      )
    }
    if let suggested = plan.suggestedRevision {
      Streams.warn(
        "Hint: the keys are as they were after revision \(plan.targetRevision); to undo that revision "
          + "itself, use --rev \(suggested)"
      )
    }
    guard !isJSON else {
      write(Array(#","omitted":"#.utf8))
      list = ListPrinter(isJSON: true, to: write)
      return
    }
    write(heldLines)
    let counts = plan.counts
    let hidden = counts.changed + counts.skipped - listed.changed - listed.skipped
    if !listsAll, hidden > 0 { print("... and \(hidden) more; --dry-run lists all") }
    let subject = prefix.isEmpty ? "all keys" : KeyText.quoted(prefix)
    let effect =
      counts.changed == 0
      ? "nothing to change"
      : "\(counts.restored) to restore, \(counts.reverted) to revert, \(counts.deleted) to delete"
    let skipped = counts.skipped > 0 ? ", \(counts.skipped) to skip" : ""
    print("undo of \(subject) to revision \(plan.targetRevision): \(effect)\(skipped)")
  }

  private func line(_ change: UndoChange) -> [UInt8] {
    var text = label(change.action.rawValue, Self.colours[change.action]) + printer.line(change.key)
    if let obstacle = change.obstacle { return text + Array(" (\(obstacle))".utf8) }
    if let target = change.target { text += Array(" = ".utf8) + describe(target) }
    if let current = change.current {
      text += Array(" (now ".utf8) + describe(current) + Array(")".utf8)
    }
    return text
  }

  private func label(_ word: String, _ colour: Int? = nil) -> [UInt8] {
    let padding = String(repeating: " ", count: max(1, 9 - word.count))
    guard usesColour, let colour else { return Array((word + padding).utf8) }
    return Array("\u{1b}[\(colour)m\(word)\u{1b}[0m\(padding)".utf8)
  }

  /// The beginning of a value, and its lease.
  private func describe(_ pair: Mvccpb.KeyValue) -> [UInt8] {
    var end = min(pair.value.count, Self.valueBytesMax)
    // Cutting a UTF-8 sequence would make the text look binary.
    while end < pair.value.count, end > Self.valueBytesMax - 3, pair.value[end] & 0xC0 == 0x80 {
      end -= 1
    }
    var text = end == 0 ? Array(#""""#.utf8) : printer.line(Array(pair.value[..<end]))
    if end < pair.value.count { text += "... [\(ByteCount.text(pair.value.count))]".utf8 }
    if let lease = Self.lease(pair) { text += " [lease \(lease)]".utf8 }
    return text
  }

  private static func lease(_ pair: Mvccpb.KeyValue?) -> String? {
    guard let lease = pair?.lease, lease != 0 else { return nil }
    return Hex.encode(lease)
  }

  private static func json(_ change: UndoChange) -> JSONValue {
    [
      "action": .string(change.action.rawValue), "key": .bytes(change.key),
      "old": change.current.map { .bytes($0.value) },
      "new": change.obstacle == nil ? change.target.map { .bytes($0.value) } : nil,
      "old_lease": lease(change.current).map { .string($0) },
      "new_lease": lease(change.target).map { .string($0) },
      "reason": change.obstacle.map { .string($0.rawValue) },
    ]
  }

  // MARK: Result

  /// Names a key of the plan that was not written.
  func addOmitted(_ key: [UInt8], _ obstacle: UndoObstacle) throws {
    let word = obstacle == .conflict ? "conflict" : obstacle.isFailure ? "failed" : "skipped"
    let text = label(word) + printer.line(key) + Array(" (\(obstacle))".utf8)
    try list.add(["key": .bytes(key), "reason": .string(obstacle.rawValue)], lines: text)
  }

  /// `result` is nil when the plan was not applied. `isComplete` is false when an error ended the writing.
  func finish(_ plan: UndoPlan, result: UndoCounts?, isComplete: Bool = true) throws {
    try list.finish()
    guard isJSON else {
      guard let result, isComplete else { return }
      let skipped = result.skipped > 0 ? ", skipped \(result.skipped)" : ""
      print(
        "restored \(result.restored), reverted \(result.reverted), deleted \(result.deleted)"
          + "\(skipped); the state before the undo is revision \(plan.baseRevision)"
      )
      return
    }
    let summary: JSONValue = [
      "revision": .integer(plan.targetRevision), "base_revision": .integer(plan.baseRevision),
      "planned": plan.counts.json, "applied": result?.json,
    ]
    // The fields continue the object that is already open.
    write(Array(",".utf8) + summary.encoded().dropFirst() + [UInt8(ascii: "\n")])
  }

  private func print(_ text: String) { write(Array((text + "\n").utf8)) }
}
