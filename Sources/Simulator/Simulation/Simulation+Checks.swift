import MartletBase
import MartletLease
import MartletLog
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletRepair
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

// The checks of answers and of the final state.
extension Simulation {
  /// Checks that an acknowledged entry would be left on the disks of a quorum if all machines lost power now.
  func checkDurable(_ index: UInt64) throws {
    var holders: Set<MemberID> = []
    for node in nodes where node.lives > 0 {
      // The content of a lost disk is unknown, and its member does not come back to vote, so it
      // counts as a holder.
      if node.isLost {
        holders.insert(node.id)
      } else if try lastDurableIndex(node) >= index {
        holders.insert(node.id)
      }
    }
    let quorums = oracle.votersCommitting(index)
    guard
      quorums.contains(where: { voters in
        voters.count { holders.contains($0) } > voters.count / 2
      })
    else {
      throw Violation(
        .durability,
        "entry \(index) was acknowledged, a crash leaves it on \(holders.sorted()) of \(quorums)"
      )
    }
  }

  private func lastDurableIndex(_ node: SimulatedNode) throws -> UInt64 {
    if node.flipped != nil || !node.damage.isSubset(of: [.store]) { return .max }
    // A member under repair stands in for the entries up to its floor.
    var promised: UInt64 = 0
    switch node.repairState {
    case nil: break
    case .unknown: return .max
    case .bounded(_, let floor): promised = floor.index.rawValue
    }
    // Until the files are where they belong, it has acknowledged nothing more.
    if node.repair?.step.next != nil { return promised }
    let copy = node.files.copy()
    copy.crash()
    copy.limit(bytes: nil)
    let recovered = try openLog(in: copy, of: node).recovered
    // A snapshot is in the store before the log knows of it.
    let stored = try node.storeContent?
      .metadata(StoredMetadata.appliedKey).map { try LogMark(decoding: $0) }
    return max(recovered.lastIndex.rawValue, stored?.index.rawValue ?? 0, promised)
  }

  /// Compares the stores of two members at intervals, as leaders do with HashKV: at a revision that both
  /// have, and only if both are compacted to the same revision.
  func scheduleComparison() {
    later(UInt64(100 + random.below(900)) * 1_000_000) { [unowned self] in
      try compareStores()
      if isFaulty { scheduleComparison() }
    }
  }

  private func compareStores() throws {
    let up = nodes.filter { $0.isUp && $0.damage.isEmpty }.shuffled(using: &random).prefix(2)
      .compactMap(\.member)
    for member in up {
      try member.checkOrigins(after: 0)
      try member.checkLimits()
    }
    let revision = up.map(\.store.currentRevision).min() ?? Revision(0)
    guard up.count == 2, up[0].store.compactedRevision == up[1].store.compactedRevision,
      revision > up[0].store.compactedRevision
    else { return }
    let hashes: [UInt32]
    do {
      hashes = try up.map { try $0.store.hashKV(revision: revision, reader: $0.reader).hash }
    } catch StoreError.compacted
      where up.contains(where: { !$0.store.rangeCompactions.all.isEmpty })
    {
      return
    }
    count(.comparedStores)
    guard hashes[0] == hashes[1] else {
      throw Violation(
        .equalState,
        "m\(up[0].node.number)'s HashKV at \(revision) differs from m\(up[1].node.number)"
      )
    }
  }

  func checkProgress() throws {
    let missing = memberNodes.filter { !provenNodes.contains($0.number) }
    guard lostMember == nil else {
      throw Violation(
        .progress,
        "a member that lost its disks cannot be removed: \(nodes.map(Self.describe))"
      )
    }
    guard missing.isEmpty else {
      throw Violation(
        .progress,
        "no write at \(missing.map(\.name)) in \(Self.progressNanosecondsMax / 1_000_000_000) s: "
          + "\(nodes.map(Self.describe))"
      )
    }
  }

  /// Whether no call is pending and every member has applied all entries and is idle.
  var isAtRest: Bool {
    // Each new leader restarts the TTLs, and no lease expires during an alarm.
    let quietSince = max(healTime, lastPriorityTransfer, oracle.lastDisarmed)
    guard calls.isEmpty, now > quietSince + Self.restNanoseconds, membersAgree else { return false }
    return memberNodes.allSatisfy { node in
      guard let member = node.member else { return false }
      let status = member.machine.status
      return node.isIntact && member.isIdle && status.applied.rawValue == oracle.applied
        && status.lastIndex == status.applied
    } && backup?.isAtRest != false
  }

  /// How long after the end of the faults short leases must have expired, in nanoseconds: their own time,
  /// twice the extension by a new leader, and a reserve for the deviation of the clocks.
  private static let restNanoseconds: UInt64 = 30_000_000_000
  /// What a leader may need beyond the TTL: the extension after its election, and the confirmation of its quorum.
  private static let expiryNanoseconds: UInt64 = 5_000_000_000

  func checkEnd() throws {
    if isUnrepairable {
      try noteUnrepairable()
      return try checkHistory()
    }
    guard isAtRest else {
      let states: [String] = nodes.map(Self.describe) + (backup.map { [$0.summary] } ?? [])
      throw Violation(.progress, "the cluster does not become idle: \(states)")
    }
    let clean = oracle.store.makeReader()
    let expected = try oracle.store.hashKV(revision: Revision(0), reader: clean)
    try checkRemoved()
    count(.lateStamps, oracle.origins.lateStampCount)
    count(.limitRejections, oracle.limits.rejectionCount)
    count(.leaseRejections, oracle.limits.leaseRejectionCount)
    count(.prefixCompactions, oracle.limits.compactionCount)
    for node in memberNodes {
      guard let member = node.member else { continue }
      guard try member.store.hashKV(revision: Revision(0), reader: member.reader) == expected else {
        throw Violation(.equalState, "m\(node.number)'s HashKV differs from a fault-free run")
      }
      try checkLeases(member)
      try member.checkLimits()
      try member.checkOrigins(after: 0)
    }
    for watcher in watchers { try watcher.checkEnd() }
    try checkHistory()
  }

  private static func describe(_ node: SimulatedNode) -> String {
    guard let member = node.member else { return "m\(node.number) down" }
    return "m\(node.number) \(member.machine.status) idle \(member.isIdle), "
      + "right data \(node.variant == .right), revisions \(member.store.compactedRevision) to "
      + "\(member.store.currentRevision)"
  }

  private func checkLeases(_ member: SimulatedMember) throws {
    let leases = member.machine.leases
    guard leases.count == oracle.model.leases.count else {
      throw Violation(
        .lease,
        "\(leases.count) leases, in the model \(oracle.model.leases.count)"
      )
    }
    for (id, expected) in oracle.model.leases.sorted(by: { $0.key < $1.key }) {
      guard leases.stored(LeaseID(id)) == expected,
        leases.keys(of: LeaseID(id)) == oracle.model.keys(on: id)
      else { throw Violation(.lease, "lease \(id) differs from the model") }
      // Renewals are not in the log, so a new leader must assume one just before its election. Clients cannot be
      // expected to renew during faults.
      let span: UInt64 = oracle.shortestSpan(seconds: expected.grantedSeconds)
      let end: UInt64 = max(oracle.promises[id] ?? 0, max(healTime, oracle.termBegin) + span)
      guard now < end + span / 1000 * 2 * oracle.skewPerMilleMax + Self.expiryNanoseconds
      else { throw Violation(.lease, "lease \(id) does not expire") }
    }
  }

  /// Checks that what clients saw is linearizable. The history includes the expiry of leases, which the
  /// cluster does by itself.
  private func checkHistory() throws {
    // A call without a response may have taken effect or not. The log tells which.
    for (number, place) in unanswered {
      history[place].operation.revision = oracle.outcomes[number]?.revision
      complete(number, with: oracle.outcomes[number]?.outcome)
    }
    var operations = history.filter { $0.operation.outcome != nil }
    for expiry in oracle.expiries {
      operations.append(
        TimedOperation(
          KeyValueOperation(
            request: .expiry(expiry.lease),
            outcome: .message([]),
            revision: expiry.revision,
            index: expiry.index
          ),
          call: expiry.after,
          end: expiry.at
        )
      )
    }
    try KeyValueModel().checkLogOrder(of: operations)
  }
}
