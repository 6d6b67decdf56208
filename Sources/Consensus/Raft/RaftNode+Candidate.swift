import MartletBase
import MartletInjection

extension RaftNode {
  /// Whether this member can lead: it is a voter, no snapshot is being installed, no lost entries are missing, and it has
  /// not diverged.
  var isPromotable: Bool {
    installing == nil && peers.isVoter(id) && repairAllowsCampaign && divergence == nil
  }

  /// Whether this member may start an election. It must first apply any change of the membership that
  /// it knows to be committed; otherwise a majority of an outdated membership might elect it.
  var mayCampaign: Bool {
    mayLead && isPromotable && term.rawValue < RaftMessage.numberMax
      && log.lastConfiguration(after: log.applied, through: log.committed) == nil
  }

  /// Starts an election without waiting for the timeout, or a pre-vote where that is configured.
  ///
  /// A sole voter leads as soon as its vote for itself is durable. Does nothing at a leader, at a
  /// member that is no voter, while a snapshot is being installed, and while a committed change of
  /// the membership waits to be applied.
  package mutating func campaign() {
    guard role != .leader, mayCampaign else { return }
    // After a shortened timeout, a restarted member may not have heard from a working leader yet.
    guard configuration.preVote || firstTimeout == .advanced else {
      return campaign(transfer: false)
    }
    let received: [(voter: MemberID, granted: Bool)] = role == .candidate ? votes : suspendedVotes
    reset(term: term)
    suspendedVotes = received
    requestPreVotes()
  }

  /// Neither term nor vote changes: a pre-vote that fails disturbs no member.
  mutating func requestPreVotes() {
    role = .preCandidate
    requestVotes(.preVote, term: term.next, transfer: false)
    record(id, granted: true)
  }

  /// Stands for election in the next term.
  mutating func campaign(transfer: Bool) {
    reset(term: term.next)
    role = .candidate
    vote = id
    ownVote = .cast
    awaitsElection = true
    requestVotes(.vote, term: term, transfer: transfer)
  }

  mutating func requestVotes(_ kind: RaftMessage.Kind, term: Term, transfer: Bool) {
    for peer in peers.progress where peer.id != id && !peer.isLearner {
      var message = RaftMessage(kind, from: id, to: peer.id, term: term)
      message.index = log.lastIndex
      message.logTerm = log.lastTerm
      message.commit = log.settled
      message.hasWholeTerm = ledTerm > .zero && ledTerm == log.lastTerm
      message.context = transfer ? RaftMessage.contextTransfer : 0
      if kind == .vote {
        // Voters judge the candidate by the end of its log, which must be durable before they do.
        messagesAfterPersist.append(message)
      } else {
        messages.append(message)
      }
    }
  }

  /// Handles a request for a vote or a pre-vote.
  mutating func stepVote(_ message: borrowing RaftMessage) {
    guard !isSilent || InjectedBug.repairUnconfirmed.isOn else { return }
    // A learner may have the longest log without knowing that its promotion is committed. It would then neither vote nor campaign.
    if !peers.isVoter(id), log.term(at: message.index) == message.logTerm {
      log.commit(through: min(message.commit, message.index))
    }
    let isPreVote = message.kind == .preVote
    let isFree =
      vote == message.from || (vote == .none && leader == .none)
      || (isPreVote && message.term > term)
    let isGranted =
      repairAllowsVote(for: message) && isFree
      && log.isUpToDate(index: message.index, term: message.logTerm)
    if isPreVote, !arbitrate(message, isGranted: isGranted) { return }
    // A granted pre-vote is for the term asked about, which this member does not enter.
    var answer = RaftMessage(
      isPreVote ? .preVoteResp : .voteResp,
      from: id,
      to: message.from,
      term: isGranted ? message.term : term
    )
    answer.reject = !isGranted
    // A voter that was removed may be the only remaining member that knows its removal to be committed.
    answer.commit = log.committed
    answer.logTerm = log.term(at: log.committed) ?? .zero
    messagesAfterPersist.append(answer)
    if isGranted { awaitsElection = true }
    if isGranted, !isPreVote {
      electionElapsed = 0
      vote = message.from
    }
  }

  /// A vote holds for its whole term. If a voter's disk is slower than the election timeout, each vote is late, and a new term
  /// would only need another one.
  private mutating func resumeCandidacy() {
    guard role == .preCandidate, mayCampaign, suspendedVotes.contains(where: { $0.voter == id })
    else { return }
    role = .candidate
    votes = suspendedVotes
    suspendedVotes.removeAll()
    awaitsElection = true
  }

  mutating func stepVoteResponse(_ message: borrowing RaftMessage) {
    if message.kind == .voteResp, message.term == term, !message.reject { resumeCandidacy() }
    switch (role, message.kind) {
    case (.candidate, .voteResp):
      guard message.term == term else { return }
    case (.preCandidate, .preVoteResp):
      guard message.reject || message.term == term.next else { return }
    default:
      return
    }
    if message.commit > log.committed, log.term(at: message.commit) == message.logTerm {
      log.commit(through: message.commit)
    }
    record(message.from, granted: !message.reject)
  }

  /// Counts the first vote of each voter, and acts on the result once it is decided.
  mutating func record(_ voter: MemberID, granted: Bool) {
    guard peers.isVoter(voter), !votes.contains(where: { $0.voter == voter }) else { return }
    votes.append((voter, granted))
    let votes = votes
    switch peers.quorum.result({ id in votes.first { $0.voter == id }?.granted }) {
    case .pending:
      break
    case .lost:
      becomeFollower(term: term, leader: .none)
    case .won:
      if role == .preCandidate { campaign(transfer: false) } else { becomeLeader() }
    }
  }
}
