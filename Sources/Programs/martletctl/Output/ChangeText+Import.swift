import MartletBase
import MartletJSON
import MartletKeyTools
import MartletProto

/// The lines of `import --dry-run`, which also show the effect on a key's lifetime.
extension ChangeText {
  func lines(_ change: KeyImport.Change) -> [UInt8] {
    let key = printer.line(change.goal.key)
    let lease = change.oldLease
    let note: String?
    switch change.lifetime {
    case .expired: return Array("! ".utf8) + key + Array(" is skipped: it had a lease".utf8)
    case .unchanged: note = lease.map { "keeps lease \($0)" }
    case .newLease(let seconds):
      note = "gets a new lease of \(seconds) s" + (lease.map { " in place of lease \($0)" } ?? "")
    }
    let values =
      change.old?.value == change.new?.value
      ? Array("~ ".utf8) + key : lines(old: change.old, new: change.new)
    return values + (note.map { Array("\n  (\($0))".utf8) } ?? [])
  }

  static func json(_ change: KeyImport.Change) -> JSONValue {
    let isSkipped = change.lifetime == .expired
    var fields: [(name: String, value: JSONValue)] = [("key", .bytes(change.goal.key))]
    if let old = change.old { fields.append(("old", .bytes(old.value))) }
    if !isSkipped, let new = change.new { fields.append(("new", .bytes(new.value))) }
    if let lease = change.oldLease { fields.append(("old_lease", .string(lease))) }
    switch change.lifetime {
    case .expired: fields.append(("skipped", .string("it had a lease")))
    case .unchanged: if let lease = change.oldLease { fields.append(("new_lease", .string(lease))) }
    case .newLease(let seconds): fields.append(("new_ttl", .integer(seconds)))
    }
    return .object(fields)
  }
}

extension KeyImport.Change {
  /// Nil for a deletion.
  fileprivate var new: Mvccpb.KeyValue? {
    goal.entry.map { Mvccpb.KeyValue(key: $0.key, value: $0.value) }
  }

  /// The ID of the key's current lease in hexadecimal; nil when it has none.
  fileprivate var oldLease: String? {
    guard let lease = old?.lease, lease != 0 else { return nil }
    return Hex.encode(lease)
  }
}
