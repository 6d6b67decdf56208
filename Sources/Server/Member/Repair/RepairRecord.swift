import MartletRaft
import MartletReplica

/// A repair in progress. It is durable before any damaged file is moved, and removed when the member has caught up.
package struct RepairRecord: Sendable {
  enum Step: String {
    /// The store and the log are the damaged ones, and have to be set aside.
    case setAside = "set-aside"
    /// They are those of an interrupted repair, and have to be deleted.
    case discard
    /// They are new, or do not exist yet.
    case receive
  }

  var step: Step
  var state: RepairState
  /// The description of the damage.
  var damage: String

  init(_ step: Step, _ state: RepairState, damage: String) {
    self.step = step
    self.state = state
    self.damage = damage
  }

  /// Nil if there is no repair. A damaged record means that nothing is known, and lets no file be moved.
  init?(reading file: RecordFile) {
    guard file.exists else { return nil }
    let fields = file.read()
    self.init(
      fields?["step"].flatMap(Step.init) ?? .receive,
      RepairState(decoding: RecordFile.bytes(of: fields?["state"]) ?? []),
      damage: fields?["damage"] ?? "\(file.path) is damaged"
    )
  }

  var fields: RecordFile.Fields {
    ["step": step.rawValue, "state": RecordFile.value(of: state.encoded()), "damage": damage]
  }
}

/// Damage, with what the member knew in memory if it was running.
package struct Diagnosis: Sendable {
  var damage: Damage
  var members: KnownMembers?
  var state: RepairState?
}

extension Damage {
  init(_ cause: RepairCause) {
    switch cause {
    case .store: self.init(.store, "\(cause)")
    case .lostEntries: self.init(.lostEntries, "\(cause)")
    case .minority: self.init(.hash, "\(cause)")
    case .reported: self.init(.log, "\(cause)")
    }
  }
}
