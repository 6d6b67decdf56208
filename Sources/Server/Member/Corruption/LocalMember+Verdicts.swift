import Logging
package import MartletBase
import MartletEvents
import MartletInternalProto
import MartletMembership
package import MartletProto
package import MartletRPC
import MartletRaft
import MartletRepair
package import MartletReplica
import MartletTelemetry
import MartletThreads
import Synchronization

// Passes polls to the member's `HashArbiter`, and carries out its actions.
extension LocalMember {
  private var voterIDs: [MemberID] { status.memberList.voters.map(\.id) }

  /// A difference between the members' data that this member is pursuing.
  package var mismatchReport: Martletpb.MismatchReport? {
    let voters = voterIDs
    return arbiter.withLock { $0.report(voters: voters) }
  }

  /// The members that this member has been unable to compare with itself for a long time.
  package var uncomparedMembers: [MemberID] {
    let now = MonotonicTime.now.nanoseconds
    return arbiter.withLock { $0.uncompared(now: now) }.filter { $0 != memberID }
  }

  /// The proposals are posted under the arbiter's lock, so that they reach the log in the order of the decisions.
  @discardableResult
  package func arbitrate(
    _ decide: (inout HashArbiter, HashArbiter.Cluster, UInt64) -> [HashArbiter.Action]
  ) -> [HashArbiter.Action] {
    guard status.role.mayPropose else { return [] }
    return arbiter.withLock { arbiter in
      let isLeader = status.current.role == .leader
      let cluster = HashArbiter.Cluster(status.replicatedTables, isLeader: isLeader)
      let now: UInt64 = MonotonicTime.now.nanoseconds
      let actions = decide(&arbiter, cluster, now)
      if arbiter.isStorePollDue(now: now) { storePollSignal.notify() }
      // Logged first, because an alarm about this member ends its run.
      for action in actions { log(action) }
      if let block = ProposalBatch.block(for: actions, epoch: identity.epoch) {
        replica.post(.ownProposals(block))
      }
      return actions
    }
  }

  private func log(_ action: HashArbiter.Action) {
    switch action {
    case .raise(let suspect, let report):
      var metadata = report.logMetadata
      metadata["member"] = "\(suspect)"
      metadata["meaning"] = .string(
        suspect == .none
          ? "the members' data differs and no majority agrees: all writes are rejected"
          : "a member's data differs from the others': it stops serving requests"
      )
      logger.log(.otherHash, metadata)
    case .disarm(let member):
      if member == .none { logger.notice("the mismatch is decided; disarming the CORRUPT alarm") }
    case .logMismatch(let report):
      logger.warning("hashes do not match; asking all members", metadata: report.logMetadata)
    case .logAgreement(let subject):
      logger.notice("the hashes match again", metadata: ["subject": "\(subject)"])
    }
  }

  // MARK: Before serving

  func admission(by poll: HashPoll) -> HashPoll.Admission {
    poll.admission(of: memberID, voters: voterIDs, leader: status.current.leader)
  }

  /// Logs the result of the check before serving, and throws if this member must not serve.
  func admit(_ poll: HashPoll) throws(StartError) {
    let admission = admission(by: poll)
    let noun = poll.subject == .entries ? "data" : "store"
    guard admission != .uncompared else { return }
    guard admission != .equal else {
      let others = poll.subject == .entries ? "another member's" : "the other members'"
      return logger.info("this member's \(noun) matches \(others)")
    }
    let trusted = poll.trustedHash(among: voterIDs)
    let report = poll.report(isByMajority: trusted != nil)
    let own = "this member's \(noun) differs from the others'"
    var metadata = report.logMetadata
    metadata["meaning"] =
      .string(admission == .othersDiffer ? "another member's \(noun) differs from this one's" : own)
    let suspects = trusted.map(poll.members(differingFrom:)) ?? [.none]
    metadata["member"] = .string(suspects.map { "\($0)" }.joined(separator: ","))
    logger.log(.otherData, metadata)
    guard admission != .othersDiffer else { return }
    if admission == .outvoted { status.integrity.report(Damage(.minority)) }
    let point = report.index > 0 ? "index \(report.index)" : "revision \(report.revision)"
    let remedy =
      admission == .outvoted
      ? "it must be repaired"
      : "no majority agrees; start the members that are down, or start this one without the check "
        + "and follow martletctl status"
    throw .failed("InitialCorruptCheck: \(own) at \(point) (\(report.hashText)): \(remedy)")
  }

  // MARK: An operator's choice

  private static let disarmTimeout = Duration.seconds(30)

  /// Keeps this member's data, and returns the members that must replace theirs once the alarms are disarmed.
  ///
  /// Only the leader may do that: the others are repaired from the leader, and only its log is sure to have every entry
  /// that they have acknowledged.
  package func keepOwnData(hasher: StoreHasher) async throws(RPCStatus) -> [MemberID] {
    guard await waitUntilUpToDate() else { throw RPCStatus(.timeout) }
    guard status.current.role == .leader else { throw RPCStatus(.notLeader) }
    let (subjects, isUndecided) = arbiter.withLock { ($0.subjectsToResolve, $0.isUndecided) }
    guard isUndecided || status.alarms.hasCorruption else { throw Self.status(for: .noMismatch) }
    var polls: [HashPoll] = []
    for subject in subjects {
      switch subject {
      case .entries:
        guard let poll = await EntryComparison(self).pollAll() else {
          throw Self.status(for: .uncompared)
        }
        polls.append(poll)
      case .stores:
        let hashes = StorePoller(member: self, hasher: hasher)
        polls.append(await StoreComparison(self, hashes: hashes).poll(isForOperator: true))
      }
    }
    var failure: RPCStatus?
    var raised: [MemberID] = []
    let actions = arbitrate { arbiter, cluster, now in
      raised = cluster.alarms
      do throws(HashArbiter.Objection) {
        if cluster.isLeader { return try arbiter.keep(memberID, polls, in: cluster, now: now) }
        failure = RPCStatus(.notLeader)
      } catch {
        failure = Self.status(for: error)
      }
      return []
    }
    if let failure { throw failure }
    let replaced = Set(actions.compactMap(\.outvoted))
    let alarms = raised.filter { !replaced.contains($0) }.map { AlarmTable.Alarm($0, .corrupt) }
    let isDisarmed = await status.wait(atMost: Self.disarmTimeout) { [status] in
      !alarms.contains { status.alarms.contains($0) }
    }
    guard isDisarmed else { throw RPCStatus(.timeout) }
    return replaced.sorted()
  }

  private static func status(for objection: HashArbiter.Objection) -> RPCStatus {
    switch objection {
    case .noMismatch:
      RPCStatus(.failedPrecondition, "etcdserver: there is no undecided mismatch or CORRUPT alarm")
    case .uncompared:
      RPCStatus(.unavailable, "etcdserver: the member could not compute its hash")
    case .outvoted:
      RPCStatus(.failedPrecondition, "etcdserver: a majority of the members has other data")
    }
  }
}
