import MartletBase
import MartletInjection
import MartletMVCC
import MartletProto
import MartletRaft
import MartletRepair
import MartletReplica
import MartletSimulatedDisks

// The last part of some runs: an older copy of a directory takes part in an election, and the cluster loses acknowledged writes.
// That breaks Raft's assumptions, so only the rules for two histories are checked at the member that still has the writes.
extension Simulation {
  private static let stepNanosecondsMax: UInt64 = 30_000_000_000

  /// Whether the cluster, which is at rest, has three voters that record the terms of their history.
  var mayFork: Bool {
    guard scenario == nil || scenario == .divergenceRepaired else { return false }
    return backup == nil && !hasLimits && !mismatches.hasFaults && !isUnrepairable
      && memberNodes.count == 3
      && oracle.membership.voters.count == 3
      && leader?.member?.machine.hasMinimumLevel == true
  }

  func fork() throws {
    for watcher in watchers { watcher.tearDown() }
    watchers = []
    guard let diverging = leader else { return }
    let others: [SimulatedNode] = memberNodes.filter { $0 !== diverging }.shuffled(using: &random)
    let copied = others[0]
    let absent = others[1]
    count(.forks)
    note("writes a second history", diverging, to: copied)
    end(absent, isPowerLost: false)
    let files = copied.files.copy()
    let content = copied.storeContent
    diverging.damage = [.secondHistory]
    copied.damage = [.secondHistory]
    try write("lost", through: diverging, to: [diverging])
    for node in [diverging, copied] { end(node, isPowerLost: false) }
    // The messages in flight belong to the second history.
    try run(until: now + 1_000_000_000)
    files.restart()
    copied.files = files
    copied.storeContent = content
    copied.damage = []
    for node in others { try start(node) }
    try wait(orReport: "no leader is elected") { leader != nil }
    try write("kept", through: leader ?? copied, to: others)
    let store: String? = diverging.storePath
    try start(diverging)
    scheduleRead(at: diverging)
    try wait(orReport: "\(diverging.name) raises no alarm") {
      diverging.member?.machine.status.divergence != nil
        && oracle.corrupt.contains(diverging.id.rawValue)
    }
    guard diverging.storePath == store else {
      throw Violation(.secondHistory, "\(diverging.name) has given up its history by itself")
    }
    try resync(diverging)
    guard let store, try diverging.copies()[store] != nil else {
      throw Violation(.keptFiles, "\(diverging.name) has deleted the only copy of its history")
    }
  }

  /// Records the divergence of a member, and starts it again.
  func stop(_ member: SimulatedMember, for divergence: Divergence) throws {
    let node: SimulatedNode = member.node
    guard node.hasSecondHistory else {
      throw Violation(.secondHistory, "\(node.name) stops although \(divergence) is impossible")
    }
    note("finds a second history", node)
    member.later(milliseconds(0, 30)) { [unowned self] _ in
      stop(node, isPowerLost: false, restartAfter: milliseconds(1, 100))
      try node.steps.files.write(divergence)
    }
  }

  /// The operator gives up the member's history.
  private func resync(_ node: SimulatedNode) throws {
    stop(node, isPowerLost: false, restartAfter: milliseconds(1, 100))
    try changeDirectory(of: node) { steps in
      if let divergence = steps.files.divergence { try steps.resync(divergence) }
    }
    node.damage = []
    try wait(orReport: "\(node.name) is not repaired") {
      node.repair == nil && oracle.corrupt.isEmpty
    }
  }

  /// Puts a key several times, and waits until the stores of `nodes` have it durably.
  private func write(_ key: String, through node: SimulatedNode, to nodes: [SimulatedNode]) throws {
    let request = Etcdserverpb.PutRequest(key: Array(key.utf8), value: [1])
    for _ in 0...random.below(40) { node.member?.proposeOwn(.put, request) }
    try wait(orReport: "\(key) is not written") { nodes.allSatisfy { $0.member?.has(key) == true } }
    var flushedCount: Int = 0
    for node in nodes {
      try node.member?.input { $0.driver.whenFlushed { _ in flushedCount += 1 } }
    }
    try wait(orReport: "\(key) is not flushed") { flushedCount == nodes.count }
  }

  private func scheduleRead(at node: SimulatedNode) {
    later(milliseconds(1, 100)) { [unowned self] in
      guard node.hasSecondHistory else { return }
      scheduleRead(at: node)
      try node.member?.input { member in
        guard member.isServing else { return }
        try member.whenLinearizable { [unowned member] in
          guard !member.has("kept") else { return }
          throw Violation(.secondHistory, "\(node.name) serves a read from its own history")
        }
      }
    }
  }

  private func wait(orReport failure: String, until isDone: () -> Bool) throws {
    try run(until: now + Self.stepNanosecondsMax, isDone)
    if !isDone() { throw Violation(.secondHistory, failure) }
  }
}

extension SimulatedMember {
  fileprivate func has(_ key: String) -> Bool {
    let request = Etcdserverpb.RangeRequest(key: Array(key.utf8))
    guard case .message(let bytes)? = try? store.outcome(of: request, reader: reader) else {
      return false
    }
    return (try? Etcdserverpb.RangeResponse(decoding: bytes).count) == 1
  }
}
