package import MartletJSON
package import MartletProto

/// The effect of an undo on one key.
package struct UndoChange: Sendable {
  package enum Action: String, Sendable, CaseIterable {
    /// The key was deleted, and is created again.
    case restore
    /// The key gets its earlier value and lease.
    case revert
    /// The key did not exist at the target revision.
    case delete
    case skip
  }

  package let key: [UInt8]
  /// The key as it is now, and as it was at the target revision; nil where it does not exist.
  package let current: Mvccpb.KeyValue?
  package let target: Mvccpb.KeyValue?
  /// Why the key is skipped; nil when it is not.
  package var obstacle: UndoObstacle?

  package var action: Action {
    obstacle != nil ? .skip : target == nil ? .delete : current == nil ? .restore : .revert
  }
}

/// Why an undo leaves a key as it is. The raw value is for JSON.
package enum UndoObstacle: String, Sendable, CustomStringConvertible {
  case leaseEnded = "lease_ended"
  case leaseReplaced = "lease_replaced"
  case leaseHeld = "lease_held"
  case contender
  case holdsLeasedKey = "holds_leased_key"
  case conflict
  case tooLarge = "too_large"
  case leaseForbidden = "lease_forbidden"

  /// Whether the undo is incomplete. Keys that are skipped because of their leases are not meant to change.
  package var isFailure: Bool { [.conflict, .tooLarge, .leaseForbidden].contains(self) }

  package var description: String {
    switch self {
    case .leaseEnded: "its lease has expired or was revoked"
    case .leaseReplaced: "its lease has expired, and the ID now belongs to another lease"
    case .leaseHeld:
      "a client holds it with a live lease; to remove it, delete it or revoke the lease"
    case .contender: "it was the key of a lock or an election, and would block other contenders"
    case .holdsLeasedKey: "the directory has a key that a client holds with a live lease"
    case .conflict: "another client changed it after the preview"
    case .tooLarge: "the guarded write exceeds the server's --max-request-bytes"
    case .leaseForbidden: "its lease has other keys that this user may not write"
    }
  }
}

/// Numbers of keys by what an undo does with them.
package struct UndoCounts: Sendable, Equatable {
  package var restored = 0
  package var reverted = 0
  package var deleted = 0
  package var skipped = 0
  /// Keys that were planned but not written; see `UndoObstacle.isFailure`.
  package var failed = 0

  package init() {}

  package var changed: Int { restored + reverted + deleted }

  package var json: JSONValue {
    [
      "restored": .integer(restored), "reverted": .integer(reverted), "deleted": .integer(deleted),
      "skipped": .integer(skipped), "failed": .integer(failed),
    ]
  }

  package subscript(action: UndoChange.Action) -> Int {
    get { self[keyPath: Self.path(action)] }
    set { self[keyPath: Self.path(action)] = newValue }
  }

  private static func path(_ action: UndoChange.Action) -> WritableKeyPath<UndoCounts, Int> {
    switch action {
    case .restore: \.restored
    case .revert: \.reverted
    case .delete: \.deleted
    case .skip: \.skipped
    }
  }
}

/// The writes of an undo, each with the state of its key that the user was shown.
///
/// A plan has its own copy of the values, so a compaction does not affect it. A large one is in a temporary file.
package struct UndoPlan: Sendable {
  /// A write. Its `modRevision` is the one that the key must still have, or 0 if the key must not exist. A `version`
  /// of 0 means a deletion, as in watch events.
  typealias Write = Mvccpb.KeyValue

  /// The revision that the keys return to.
  package let targetRevision: Int64
  /// Nil if the values come from a backup, which no compaction affects.
  var journal: UndoJournal?
  /// The revision that the changes were computed from.
  package let baseRevision: Int64
  package private(set) var counts = UndoCounts()
  /// Whether the range has keys of the v2 API, which the plan leaves out.
  package internal(set) var omitsV2Keys = false
  /// The prefix of a v2 directory whose path was given, if the given prefix matches no key.
  package internal(set) var suggestedPrefix: [UInt8]?
  /// The revision before the target, if there is nothing to change and the target itself has changed the keys.
  package internal(set) var suggestedRevision: Int64?
  /// The earlier writes; nil while all fit in memory.
  private(set) var file: PageFile?
  private(set) var lastWrites: [Write] = []
  private var memoryBytes = 0

  private static let memoryBytesMax = 10 << 20

  init(targetRevision: Int64, baseRevision: Int64) {
    self.targetRevision = targetRevision
    self.baseRevision = baseRevision
  }

  mutating func add(_ change: UndoChange) throws(InputError) {
    counts[change.action] += 1
    guard change.action != .skip else { return }
    var write = Write(key: change.key, value: change.target?.value ?? [])
    write.lease = change.target?.lease ?? 0
    write.modRevision = change.current?.modRevision ?? 0
    write.version = change.target == nil ? 0 : 1
    lastWrites.append(write)
    memoryBytes += write.transactionBytes + MemoryLayout<Write>.stride
    guard memoryBytes > Self.memoryBytesMax else { return }
    if file == nil { file = PageFile(try TemporaryFile()) }
    var page = Etcdserverpb.RangeResponse()
    page.kvs = lastWrites
    try file?.append(page)
    lastWrites = []
    memoryBytes = 0
  }
}

extension UndoPlan.Write {
  var action: UndoChange.Action { version == 0 ? .delete : modRevision == 0 ? .restore : .revert }

  /// The approximate size of the write and its guard in a request.
  var transactionBytes: Int { 2 * key.count + value.count + 40 }

  var operation: Etcdserverpb.RequestOp {
    action == .delete ? .delete(key) : .put(.init(key: key, value: value, lease: lease))
  }
}
