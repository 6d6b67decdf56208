import MartletBase
import MartletLog
import MartletMembership
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

// Drives the repair of a simulated member, and determines when the rules guarantee its success.
extension Simulation {
  static func isDamage(_ error: any Error) -> Bool {
    (error as? LogError)?.isDamage ?? (error as? StorageError)?.isDamage
      ?? (error as? Recovery.Failure)?.isDamage ?? false
  }

  /// Begins the repair of a member that has found damage while it opened its files.
  func repairAtStart(_ node: SimulatedNode, _ error: any Error) throws {
    guard !node.damage.isDisjoint(with: [.store, .log]) else {
      throw Violation(.damage, "m\(node.number) is intact, but does not start: \(error)")
    }
    node.files.restart()
    var state = RepairState.unknown
    if (error as? Recovery.Failure)?.discreditsLog != true, !node.damage.contains(.olderCopy) {
      state = RepairState(
        SegmentedLog.remains(
          directory: SimulatedMember.directory,
          files: node.files,
          discardsTornTail: true
        )
      )
    }
    beginRepair(of: node, state.merged(with: node.repairState))
  }

  /// Records the state, sets the files of the stopped member aside, and starts it with empty ones.
  func beginRepair(of node: SimulatedNode, _ state: RepairState) {
    count(node.repairFile == nil ? .repairsBegun : .repairsInterrupted)
    // The member may not have noticed that its files are an older copy, for example if its store is damaged too.
    let state = node.damage.contains(.olderCopy) ? .unknown : state
    if case .bounded(let term, let floor) = state {
      note("begins repair", node, term.rawValue, floor.index.rawValue)
    } else {
      note("begins repair knowing nothing", node)
    }
    node.repairFile = state.encoded()
    node.repairLife = node.lives + 1
    node.damage = []
    node.files = SimulatedFileSystem(seed: random.next())
    node.disk.setContent(nil, at: MemoryDisk.storePath)
    later(milliseconds(1, random.oneIn(4) ? 2000 : 100)) { [unowned self] in try start(node) }
  }

  /// The state with which a member starts, as the injected bug leaves it.
  func repairStateAtStart(of node: SimulatedNode) -> RepairState? {
    switch (broken, node.repairState) {
    case (.repairVotesEmpty?, .bounded(let term, _)?):
      return .bounded(term: term, floor: LogPosition(term: .zero, index: .zero))
    case (.repairKeepsTerm?, .bounded(let term, let floor)?) where term > .zero:
      return .bounded(term: Term(term.rawValue - 1), floor: floor)
    case (.repairForgotten?, _?) where node.lives > node.repairLife:
      node.repairFile = nil
      return nil
    case (.repairUnconfirmed?, .unknown?):
      guard let peer = nodes.compactMap(\.member).randomElement(using: &random)?.machine else {
        return .unknown
      }
      return RepairState(term: peer.status.term, last: peer.lastPosition)
    case (_, let state): return state
    }
  }

  /// Checks that the damage which a member's log has survived affected only unused bytes.
  func checkStartFromDamagedLog(_ member: SimulatedMember) throws {
    let (node, last) = (member.node, member.machine.lastPosition.index)
    guard last >= node.lastBeforeDamage else {
      throw Violation(
        .damage,
        "m\(node.number) starts from a damaged log, cut off at \(last) of \(node.lastBeforeDamage)"
      )
    }
    node.damage.remove(.log)
  }

  /// Whether the rules for repairs keep the healed cluster unavailable: it has members under repair, and no member that a
  /// quorum may vote for and follow.
  var isUnrepairable: Bool {
    if isStranded { return true }
    let hasWorkingLeader = leader?.member?.machine.status.applied ?? .zero > .zero
    return memberNodes.contains { $0.repairFile != nil } && !hasWorkingLeader
      && !memberNodes.contains(where: isElectable)
  }

  /// Ends the trace with the end of each member's log, or with its floor.
  func noteUnrepairable() {
    count(isStranded ? .strandedVoters : .unrepairable)
    for node in memberNodes {
      let last = node.member?.machine.lastPosition
      switch node.repairState {
      case nil: note("is stuck at", node, last?.term.rawValue ?? 0, last?.index.rawValue ?? 0)
      case .unknown: note("is stuck knowing nothing", node)
      case .bounded(_, let floor):
        note("is stuck with floor", node, floor.term.rawValue, floor.index.rawValue)
      }
    }
  }

  private func isElectable(_ node: SimulatedNode) -> Bool {
    guard let candidate = node.member?.machine else { return false }
    let voters = candidate.confState.voters
    let granting = memberNodes.filter { voter in
      guard voters.contains(voter.id), let machine = voter.member?.machine,
        candidate.lastPosition >= machine.lastPosition,
        // A leader has no snapshot to send before it has applied an entry.
        candidate.status.applied > .zero || !machine.confState.voters.isEmpty
      else { return false }
      switch voter.repairState {
      case nil: return true
      case .unknown: return false
      case .bounded(_, let floor): return candidate.lastPosition >= floor
      }
    }
    return granting.contains { $0 === node } && granting.count > voters.count / 2
  }
}
