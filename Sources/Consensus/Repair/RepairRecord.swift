import MartletBase
import MartletConversion
package import MartletMemberFiles
package import MartletRaft
import MartletReplica

/// A repair in progress. It is durable before any file is moved, and removed when the member has caught up.
///
/// The methods are the transitions, and `RepairSteps` carries out the steps.
package struct RepairRecord: Sendable, Equatable {
  package enum Step: String, Sendable {
    /// The staging directories have to be emptied.
    case prepare = "prepare"
    /// The member's files are in place, and unused. It votes with empty files in the staging directories, until a leader
    /// offers a snapshot.
    case wait = "wait"
    /// The member's files have to be moved to `target`.
    case setAside = "move"
    /// The staged files have to take their place.
    case adopt = "adopt"
    /// The files in place are new, or do not exist yet.
    case receive = "receive"
    /// The files in place have to be moved to `target`, before those of `source` replace them.
    case displace = "displace"
    /// The files of `source` have to be moved into place.
    case putBack = "put-back"
    /// The files in place are older than the member's last vote or acknowledgement may be.
    case restored = "restored"

    /// The step after this one's files are moved; nil for the steps in which the member runs.
    package var next: Step? {
      switch self {
      case .prepare: .wait
      case .setAside: .adopt
      case .adopt: .receive
      case .displace: .putBack
      case .putBack: .restored
      case .wait, .receive, .restored: nil
      }
    }
  }

  package internal(set) var step: Step
  package private(set) var state: RepairState
  /// Describes the files that the repair replaces.
  package private(set) var label: SetAsideLabel
  package private(set) var target = SetAsideName.first
  package private(set) var source: SetAsideName?

  /// Begins a repair, which may interrupt an `unfinished` one. `state` describes the files that the member last ran with.
  package init(_ label: SetAsideLabel, _ state: RepairState, interrupting unfinished: Self?) {
    step = .prepare
    self.state = state.merged(with: unfinished?.state)
    self.label = label
    guard let unfinished else { return }
    if unfinished.keepsFilesInPlace {
      self.label = unfinished.label
    } else if unfinished.step == .restored, label.reason.isReplaceable {
      self.label.reason = .operatorRequest
    }
  }

  /// Whether the files that the repair replaces have not been moved yet.
  package var keepsFilesInPlace: Bool { step == .prepare || step == .wait }

  /// The record after a leader has offered a replacement. `existing` are the names in use.
  package func accepting(existing: [SetAsideName]) -> Self {
    guard step == .wait else { return self }
    var record = self
    record.step = .setAside
    record.target = SetAsideName(after: existing)
    return record
  }

  /// The record of files that stay in use, but may lack the votes and acknowledgements that `state` covers.
  static func restricting(
    _ unfinished: Self?,
    _ label: SetAsideLabel,
    to state: RepairState
  ) -> Self {
    var record: Self = unfinished ?? Self(label, state, interrupting: nil)
    if unfinished == nil { record.step = .restored }
    record.state = state.merged(with: unfinished?.state)
    return record
  }

  /// The record that makes the member use the files of `source` again, or without it, those that are still in place. The
  /// member stays under the rules for repairs, because these files lack its later votes and acknowledgements.
  package static func puttingBack(
    _ source: SetAsideName?,
    settingAside label: SetAsideLabel,
    _ state: RepairState,
    interrupting unfinished: Self?,
    existing: [SetAsideName]
  ) -> Self {
    var record = Self(label, state, interrupting: unfinished)
    record.step = source == nil ? .restored : .displace
    record.source = source
    record.target = SetAsideName(after: existing)
    record.label.reason = .operatorRequest
    return record
  }
}

extension RepairRecord {
  /// Nil if there is no repair. A damaged record means that nothing is known, and lets no file be moved.
  package init?(reading file: RecordFile, hasStagedFiles: Bool) {
    guard file.exists else { return nil }
    let fields: RecordFile.Fields? = file.read().map(OldStateFiles.repair)
    // After an unknown step, the files in place wait for their replacement.
    step =
      fields?["step"].map { Step(rawValue: $0) ?? .prepare } ?? (hasStagedFiles ? .wait : .receive)
    state = RepairState(decoding: Hex.decode(fields?["state"] ?? "") ?? [])
    label = SetAsideLabel(fields)
    if fields == nil { label.detail = "\(file.path) is damaged" }
    target = fields?["target"].flatMap { SetAsideName($0) } ?? .first
    source = fields?["source"].flatMap { SetAsideName($0) }
  }

  package var fields: RecordFile.Fields {
    var fields = label.fields
    fields["step"] = step.rawValue
    fields["target"] = target.description
    fields["source"] = source?.description
    fields["state"] = Hex.encode(state.encoded())
    return fields
  }
}
