import MartletFlags

/// The switches of `--feature-gates`, by etcd's names.
package enum FeatureGates {
  static let names = [
    "AllAlpha", "AllBeta", "CompactHashCheck", "FastLeaseKeepAlive", "InitialCorruptCheck",
    "LeaseCheckpoint", "LeaseCheckpointPersist", "PriorityRequest", "SetMemberLocalAddr",
    "StopGRPCServiceOnDefrag", "TxnModeWriteWithSharedBuffer",
  ]

  /// The gates that etcd's metrics show, each with its stage in etcd.
  package static let stages: [(name: String, stage: String)] = names.map { name in
    (name, name == "AllBeta" || beta.contains(name) ? "BETA" : "ALPHA")
  }

  /// These are on by default.
  private static let beta: [String] = ["FastLeaseKeepAlive", "TxnModeWriteWithSharedBuffer"]

  static let setMemberLocalAddress = "SetMemberLocalAddr"
  package static let initialCorruptCheck = "InitialCorruptCheck"
  package static let compactHashCheck = "CompactHashCheck"

  /// Whether a gate is on. When it is given several times, the last one counts. Otherwise it follows
  /// `AllAlpha` or `AllBeta`.
  package static func isOn(_ name: String, in gates: [String]) -> Bool {
    if let own = given(name, in: gates) { return own }
    if beta.contains(name) { return given("AllBeta", in: gates) ?? true }
    return name != "AllBeta" && given("AllAlpha", in: gates) == true
  }

  private static func given(_ name: String, in gates: [String]) -> Bool? {
    values(gates).last { $0.name == name }?.isOn
  }

  /// The gates that are on but have no effect in this server, and why.
  static func withoutEffect(_ gates: [String]) -> [(gate: String, why: String)] {
    names.compactMap { name in
      guard given(name, in: gates) == true, let why = reasons[name] else { return nil }
      return (name, why)
    }
  }

  private static let reasons = [
    "FastLeaseKeepAlive": "lease keep-alives never wait for entries to be applied",
    "LeaseCheckpoint": "leases are always checkpointed",
    "LeaseCheckpointPersist": "checkpoints are always persisted",
    "PriorityRequest": "urgent requests always have priority",
    "StopGRPCServiceOnDefrag": "defragmentation does not block requests",
    "TxnModeWriteWithSharedBuffer": "there is no shared buffer",
  ]

  private static func values(_ gates: [String]) -> [(name: String, isOn: Bool)] {
    gates.compactMap { gate in
      let parts = parts(of: gate)
      guard parts.count == 2, let value = GoValue.bool(parts[1]) else { return nil }
      return (parts[0], value)
    }
  }

  /// etcd allows spaces around names and values.
  private static func parts(of gate: String) -> [String] {
    gate.filter { !$0.isWhitespace }.split(separator: "=", maxSplits: 1).map(String.init)
  }

  /// Throws unless each gate is `Name=true` or `Name=false` with a known name.
  static func check(_ gates: [String]) throws(ConfigurationError) {
    for gate in gates where !gate.isEmpty {
      let parts = parts(of: gate)
      guard parts.count == 2, GoValue.bool(parts[1]) != nil else {
        throw .invalid("--feature-gates: expected Name=true or Name=false, found \(gate).")
      }
      guard names.contains(parts[0]) else {
        let hint = NearestName.hint(for: parts[0], among: names)
        throw .invalid("--feature-gates: unknown feature gate \(parts[0].debugDescription).\(hint)")
      }
    }
  }
}
