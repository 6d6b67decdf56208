/// Why a store and a log were set aside. Raw values are stored and printed.
package enum SetAsideReason: String, Sendable {
  /// They fail a check, or lack entries.
  case damaged = "damaged"
  /// They are intact, but differ from those of a majority, which may be wrong.
  case outvoted = "outvoted"
  /// They hold a second history, which an operator has given up.
  case diverged = "diverged"
  /// An operator has put other files in their place, or had put them back.
  case operatorRequest = "operator"
  /// Their label is missing or damaged.
  case unknown = "unknown"

  /// Whether the files hold nothing that a leader lacks. Only an operator deletes the others.
  package var isReplaceable: Bool { self == .damaged }
}

/// Metadata about a store and a log that are set aside, or are about to be.
package struct SetAsideLabel: Sendable, Equatable {
  package var reason: SetAsideReason
  /// The damage or the divergence, in words.
  package var detail: String
  /// Whether the member used encryption when it wrote them.
  package var isEncrypted: Bool

  package init(_ reason: SetAsideReason, _ detail: String, isEncrypted: Bool) {
    self.reason = reason
    self.detail = detail
    self.isEncrypted = isEncrypted
  }

  init(_ fields: [String: String]?) {
    self.init(
      fields?["reason"].flatMap { SetAsideReason(rawValue: $0) } ?? .unknown,
      fields?["damage"] ?? "",
      isEncrypted: fields?["encrypted"] == "true"
    )
  }

  var fields: [String: String] {
    ["reason": reason.rawValue, "damage": detail, "encrypted": "\(isEncrypted)"]
  }
}

/// A store and a log that are set aside.
package struct SetAsideCopy: Sendable, Equatable {
  package var name: SetAsideName
  package var label: SetAsideLabel

  package init(_ name: SetAsideName, _ label: SetAsideLabel) {
    self.name = name
    self.label = label
  }
}

/// Decides which set-aside files a member may delete without being asked. `REPAIR.md` in the replica has the argument.
package struct SetAsidePolicy: Sendable {
  /// The best proof that a good copy of the data exists.
  package enum Proof: Sendable {
    case nothing
    /// Another member leads, and so has every committed entry.
    case leader
    /// The member's own store is complete again, and durable.
    case ownStore
  }

  private let proof: Proof
  private let needsSpace: Bool
  private let isEncrypted: Bool

  /// `isEncrypted` is whether the member uses encryption, so that it must not keep plain data longer than necessary.
  package init(proof: Proof, needsSpace: Bool, isEncrypted: Bool) {
    self.proof = proof
    self.needsSpace = needsSpace
    self.isEncrypted = isEncrypted
  }

  /// Why the files are deleted, for the log.
  package var reason: String {
    if needsSpace { return "the disk needs their space" }
    return isEncrypted
      ? "they may hold data from before encryption was enabled" : "a later repair has finished"
  }

  package func deletable(among copies: [SetAsideCopy]) -> [SetAsideName] {
    let replaceable = copies.filter(\.label.reason.isReplaceable).map(\.name).sorted()
    switch proof {
    case .nothing: return []
    case .leader: return needsSpace ? replaceable : []
    // The latest files help to find the cause of the damage.
    case .ownStore: return needsSpace || isEncrypted ? replaceable : Array(replaceable.dropLast())
    }
  }
}
