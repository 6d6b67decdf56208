package import MartletBase
import MartletInjection
package import MartletInternalProto
package import MartletProto

/// Decides what follows from the hashes of the members: whose data is replaced, and when writes are rejected.
///
/// - A member is outvoted only by `HashPoll.trustedHash`, or by an operator.
/// - A mismatch stays open until a later poll shows that it is gone, whether or not this member still leads.
/// - While voters differ and no majority agrees, the CORRUPT alarm is raised for the whole cluster and no hash is
///   trusted. A later majority disarms it.
/// - A member whose data was copied from a snapshot gets its vote by `CopyConfirmations`, and never while a
///   mismatch is undecided.
///
/// The owner calls `review` regularly, polls the members and carries out the actions. Times are nanoseconds of a
/// monotonic clock.
package struct HashArbiter: Sendable {
  /// The replicated state, as this member has applied it.
  package struct Cluster: Sendable {
    package var voters: [MemberID]
    /// Learners and read replicas, which are judged but have no vote.
    package var learners: [MemberID] = []
    /// The members for which CORRUPT is raised; `.none` stands for the whole cluster.
    package var alarms: [MemberID] = []
    /// See `ReplicatedTables.mismatch`.
    package var recorded: Etcdserverpb.CorruptionReport?
    package var isLeader = true

    package init(voters: [MemberID]) {
      self.voters = voters
    }

    var members: [MemberID] { voters + learners }
  }

  /// Those that change alarms must be proposed together and in order.
  package enum Action: Equatable, Sendable {
    /// With `isByMajority` in the report, the member repairs itself when it applies the alarm.
    case raise(MemberID, Etcdserverpb.CorruptionReport)
    case disarm(MemberID)
    case logMismatch(Etcdserverpb.CorruptionReport)
    case logAgreement(HashPoll.Subject)
  }

  /// How long missing voters are asked again before writes are rejected. It is also the time that outvoted members
  /// have to stop, during which their hashes raise no new alarm.
  package static let patienceNanoseconds: UInt64 = 5_000_000_000
  /// A proposal that has had no effect for this long is repeated.
  package static let retryNanoseconds: UInt64 = 2_000_000_000
  /// A member is reported when it could not be compared for this long.
  package static let silenceNanoseconds: UInt64 = 60_000_000_000
  /// The pause between two polls of stores about one mismatch grows with its age, because each reads every store.
  private static let storePauseNanoseconds: ClosedRange<UInt64> = 1_000_000_000...60_000_000_000

  private var open: [HashPoll.Subject: Mismatch] = [:]
  /// When it was last proposed to disarm the cluster's alarm; nil once that has happened.
  private var disarming: UInt64?
  private var confirmed = CopyConfirmations()
  /// When each member's entries were last compared, or this member began to try.
  private var compared: [MemberID: UInt64] = [:]

  package init() {}

  // MARK: Inputs

  /// Records that another member's entries were compared with this member's, with whatever result.
  package mutating func noteCompared(_ member: MemberID, now: UInt64) {
    compared[member] = now
  }

  /// Takes a difference between some members, before the others are asked.
  package mutating func suspect(_ poll: HashPoll, now: UInt64) -> [Action] {
    guard poll.hasDifference else { return [] }
    guard open[poll.subject] == nil else {
      open[poll.subject]?.parties.formUnion(poll.compared)
      return []
    }
    let evidence = withConfirmations(poll).report(isByMajority: false)
    open[poll.subject] = Mismatch(evidence, .undecided(since: now, proposed: nil), now: now)
    return [.logMismatch(evidence)]
  }

  /// Takes a poll in which all members were asked.
  package mutating func judge(_ poll: HashPoll, in cluster: Cluster, now: UInt64) -> [Action] {
    if InjectedBug.alarmIsFinal.isOn, cluster.recorded != nil { return [] }
    let poll = withConfirmations(poll)
    var actions = review(cluster, now: now, raises: false)
    open[poll.subject]?.polled = now
    if poll.subject == .stores { confirmed.noteStorePoll(now: now) }
    if let trusted = poll.trustedHash(among: cluster.voters) {
      actions += decide(for: trusted, poll, poll.report(isByMajority: true), cluster, now)
      if !isUndecided, !cluster.alarms.contains(.none) {
        confirmed.note(poll, trusted: trusted, now: now)
      }
    } else if poll.hasDifference {
      actions += noteUndecided(poll, cluster, now)
    } else if let mismatch = open[poll.subject], !poll.precedes(mismatch.evidence),
      poll.compared.count > 1, mismatch.parties.isSubset(of: poll.compared)
    {
      // The members that differed have been replaced or removed.
      open[poll.subject] = nil
      actions += releaseAlarm(of: mismatch, now) + [.logAgreement(poll.subject)]
    }
    return actions + review(cluster, now: now)
  }

  /// Follows the alarm, and raises it when the patience has run out.
  package mutating func review(_ cluster: Cluster, now: UInt64) -> [Action] {
    defer { assert(findFault() == nil, findFault() ?? "") }
    return review(cluster, now: now, raises: true)
  }

  /// Why an operator's choice is rejected.
  package enum Objection: Error, Equatable, Sendable {
    case noMismatch
    /// The chosen member has given no hash.
    case uncompared
    /// A majority has other data than the chosen member.
    case outvoted
  }

  /// Takes an operator's choice to keep the data of `kept`, with fresh polls of `subjectsToResolve`. Outvotes the members
  /// that differ, and disarms all CORRUPT alarms.
  package mutating func keep(
    _ kept: MemberID,
    _ polls: [HashPoll],
    in cluster: Cluster,
    now: UInt64
  ) throws(Objection) -> [Action] {
    guard isUndecided || !cluster.alarms.isEmpty else { throw .noMismatch }
    var choices: [(poll: HashPoll, hash: UInt64)] = []
    for poll in polls.map(withConfirmations) {
      guard let hash = poll.hash(of: kept) else { throw .uncompared }
      guard poll.trustedHash(among: cluster.voters) ?? hash == hash else { throw .outvoted }
      choices.append((poll, hash))
    }
    var actions = cluster.alarms.map(Action.disarm)
    var cleared = cluster
    cleared.alarms = []
    for (poll, hash) in choices {
      var report = poll.report(isByMajority: true)
      report.keptMemberID = kept.rawValue
      open[poll.subject]?.outvoted = [:]
      actions += decide(for: hash, poll, report, cleared, now)
      confirmed.note(poll, trusted: hash, now: now)
    }
    if cluster.alarms.contains(.none) { disarming = now }
    return actions
  }

  // MARK: Outputs

  package func isOpen(_ subject: HashPoll.Subject) -> Bool { open[subject] != nil }

  package var isUndecided: Bool { open.values.contains { !$0.isDecided } }

  /// Whether there is something to pursue even for a member that does not lead.
  package var hasWork: Bool { !open.isEmpty || disarming != nil }

  /// The subjects of the undecided mismatches; all of them when the cause of the alarm is not known.
  package var subjectsToResolve: [HashPoll.Subject] {
    HashPoll.Subject.allCases.filter { !isUndecided || open[$0]?.isDecided == false }
  }

  /// Whether the stores must be polled, for a mismatch or a copy. After a decision that is useful only when a party has been heard from.
  package func isStorePollDue(now: UInt64) -> Bool {
    guard let mismatch = open[.stores] else { return confirmed.isStorePollDue(now: now) }
    let range = Self.storePauseNanoseconds
    let pause = min(max((mismatch.polled - mismatch.found) / 2, range.lowerBound), range.upperBound)
    guard now >= mismatch.polled + pause else { return false }
    return !mismatch.isDecided || mismatch.parties.isEmpty || confirmed.isStorePollDue(now: now)
      || mismatch.parties.contains { compared[$0] ?? 0 > mismatch.polled }
  }

  package func confirmedSource(of member: MemberID) -> LogIndex? { confirmed[member] }

  /// The members that could not be compared for `silenceNanoseconds`, in ascending order.
  package func uncompared(now: UInt64) -> [MemberID] {
    compared.filter { now >= $0.value + Self.silenceNanoseconds }.keys.sorted()
  }

  /// The open mismatch that matters most; nil when there is none.
  package func report(voters: [MemberID]) -> Martletpb.MismatchReport? {
    let all = HashPoll.Subject.allCases.compactMap { open[$0] }
    return (all.first { !$0.isDecided } ?? all.first)?.report(voters: voters)
  }

  /// Describes a broken invariant; nil if there is none.
  package func findFault() -> String? {
    for subject in HashPoll.Subject.allCases {
      guard let mismatch = open[subject] else { continue }
      if mismatch.evidence.subject != subject { return "the evidence about \(subject) is misfiled" }
      if mismatch.polled < mismatch.found { return "a mismatch was polled before it was found" }
      if !mismatch.isDecided, mismatch.evidence.isByMajority {
        return "a mismatch of \(subject) is undecided despite a majority"
      }
    }
    return nil
  }

  // MARK: Verdicts

  private func withConfirmations(_ poll: HashPoll) -> HashPoll {
    var poll = poll
    for (place, ballot) in poll.ballots.enumerated()
    where ballot.sourceIndex == confirmed[ballot.member] {
      poll.ballots[place].sourceIndex = nil
    }
    return poll
  }

  private mutating func decide(
    for hash: UInt64,
    _ poll: HashPoll,
    _ report: Etcdserverpb.CorruptionReport,
    _ cluster: Cluster,
    _ now: UInt64
  ) -> [Action] {
    let wrong = poll.members(differingFrom: hash).filter(cluster.members.contains)
    guard open[poll.subject] != nil || !wrong.isEmpty else { return [] }
    let before = open[poll.subject] ?? Mismatch(report, .decided(at: now), now: now)
    var mismatch = before
    var actions: [Action] = []
    for member in wrong where !cluster.alarms.contains(member) {
      if let last = mismatch.outvoted[member], now < last + Self.retryNanoseconds { continue }
      mismatch.outvoted[member] = now
      actions += Self.outvote(member, report, cluster)
    }
    // Agreement at an earlier point says nothing about a later difference.
    guard !poll.precedes(before.evidence) || report.keptMemberID != 0 else {
      open[poll.subject] = mismatch
      return actions
    }
    if !mismatch.isDecided || !actions.isEmpty { mismatch.state = .decided(at: now) }
    if !wrong.isEmpty { mismatch.evidence = report }
    mismatch.parties = mismatch.parties.subtracting(poll.compared).union(wrong)
    open[poll.subject] = mismatch.parties.isEmpty ? nil : mismatch
    if mismatch.parties.isEmpty { actions.append(.logAgreement(poll.subject)) }
    return releaseAlarm(of: before, now) + actions
  }

  /// The alarm makes the member repair itself, but it also blocks everybody's writes. The next entry therefore disarms it,
  /// unless the member is the only voter, which has no peer to repair itself from.
  private static func outvote(
    _ member: MemberID,
    _ report: Etcdserverpb.CorruptionReport,
    _ cluster: Cluster
  ) -> [Action] {
    let repairsItself = cluster.voters != [member]
    return [.raise(member, report)] + (repairsItself ? [.disarm(member)] : [])
  }

  private mutating func noteUndecided(
    _ poll: HashPoll,
    _ cluster: Cluster,
    _ now: UInt64
  ) -> [Action] {
    var actions = suspect(poll, now: now)
    guard var mismatch = open[poll.subject] else { return actions }
    let evidence = poll.report(isByMajority: false)
    if case .decided(let time) = mismatch.state {
      guard now >= time + Self.patienceNanoseconds else { return actions }
      mismatch.state = .undecided(since: now, proposed: nil)
      mismatch.evidence = evidence
      actions.append(.logMismatch(evidence))
    } else if evidence.showsDifference(among: cluster.voters)
      || !mismatch.evidence.showsDifference(among: cluster.voters)
    {
      // An earlier point must not lower the one from which agreement counts.
      if !poll.precedes(mismatch.evidence) { mismatch.evidence = evidence }
    }
    open[poll.subject] = mismatch
    return actions
  }

  // MARK: The alarm for the whole cluster

  /// Disarms the alarm that `mismatch` has held, unless the other subject needs it.
  private mutating func releaseAlarm(of mismatch: Mismatch, _ now: UInt64) -> [Action] {
    guard mismatch.holdsAlarm, !open.values.contains(where: \.holdsAlarm) else { return [] }
    disarming = now
    return [.disarm(.none)]
  }

  private mutating func review(_ cluster: Cluster, now: UInt64, raises: Bool) -> [Action] {
    forgetRemovedMembers(cluster, now)
    let isRaised = cluster.alarms.contains(.none)
    var actions: [Action] = []
    if !isRaised || open.values.contains(where: \.holdsAlarm) { disarming = nil }
    if let last = disarming {
      guard now >= last + Self.retryNanoseconds else { return [] }
      disarming = now
      return [.disarm(.none)]
    }
    // An alarm without a record may be an operator's, so agreement alone does not disarm it.
    if isRaised, cluster.isLeader, !isUndecided, let recorded = cluster.recorded {
      open[recorded.subject] = Mismatch(recorded, .alarmed, now: now)
      open[recorded.subject]?.parties.formIntersection(cluster.members)
    }
    for subject in HashPoll.Subject.allCases {
      guard let mismatch = open[subject] else { continue }
      switch mismatch.state {
      case .undecided(let since, let proposed):
        guard mismatch.evidence.showsDifference(among: cluster.voters) else { continue }
        if isRaised { open[subject]?.state = .alarmed }
        let isComplete = cluster.voters.allSatisfy(mismatch.evidence.members.contains)
        guard raises, !isRaised, isComplete || now >= since + Self.patienceNanoseconds,
          proposed.map({ now >= $0 + Self.retryNanoseconds }) ?? true
        else { continue }
        open[subject]?.state = .undecided(since: since, proposed: now)
        actions.append(.raise(.none, mismatch.evidence))
      case .alarmed:
        // Another member or an operator has decided. Only a new poll can raise the alarm again.
        if !isRaised { open[subject]?.state = .decided(at: now) }
      case .decided: break
      }
    }
    return actions
  }

  private mutating func forgetRemovedMembers(_ cluster: Cluster, _ now: UInt64) {
    let members = cluster.members
    confirmed.keep(only: members)
    for member in compared.keys where !members.contains(member) { compared[member] = nil }
    if cluster.isLeader || hasWork {
      for member in members where compared[member] == nil { compared[member] = now }
    } else {
      compared = [:]
    }
    for subject in HashPoll.Subject.allCases { open[subject]?.parties.formIntersection(members) }
  }
}
