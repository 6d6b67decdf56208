import MartletBase
import MartletInternalProto
import MartletProto

/// A difference between members, from the first poll that shows it until a later one shows that it is gone.
struct Mismatch: Sendable {
  enum State: Equatable, Sendable {
    /// No majority agrees. `proposed` is when the alarm was last proposed.
    case undecided(since: UInt64, proposed: UInt64?)
    /// No majority agrees, and the alarm for the whole cluster is raised.
    case alarmed
    /// A majority or an operator has decided, but the parties have not been seen with the right data.
    case decided(at: UInt64)
  }

  var state: State
  /// The latest poll that has shown the difference.
  var evidence: Etcdserverpb.CorruptionReport
  /// The members that may have the wrong data.
  var parties: Set<MemberID>
  let found: UInt64
  /// When a poll of all members was last judged.
  var polled: UInt64
  /// When each member was last told to repair itself.
  var outvoted: [MemberID: UInt64] = [:]

  init(_ evidence: Etcdserverpb.CorruptionReport, _ state: State, now: UInt64) {
    self.state = state
    self.evidence = evidence
    parties = Set(evidence.members)
    found = now
    polled = now
  }

  var isDecided: Bool { if case .decided = state { true } else { false } }

  /// Whether the alarm for the whole cluster is raised or proposed on account of this mismatch.
  var holdsAlarm: Bool {
    switch state {
    case .undecided(_, let proposed): proposed != nil
    case .alarmed: true
    case .decided: false
    }
  }

  /// The mismatch as `martletctl status` gets it.
  func report(voters: [MemberID]) -> Martletpb.MismatchReport {
    var report = Martletpb.MismatchReport(index: evidence.index, revision: evidence.revision)
    guard !isDecided else {
      report.outvotedIDs = parties.map(\.rawValue).sorted()
      return report
    }
    let hashes = evidence.hashes.filter { !$0.isUnreadable }
    var seen: Set<UInt64> = []
    for first in hashes where seen.insert(first.hash).inserted {
      let members = hashes.filter { $0.hash == first.hash }.map(\.memberID)
      report.groups.append(Martletpb.MemberGroup(memberIDs: members))
    }
    report.awaitedIDs = voters.filter { !evidence.members.contains($0) }.map(\.rawValue)
    report.copyIDs = hashes.filter(\.isCopy).map(\.memberID)
    return report
  }
}
