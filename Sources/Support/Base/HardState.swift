/// The state that a member must keep on disk beside its log (raftpb.HardState).
package struct HardState: Sendable, Hashable {
  /// The latest term the member has seen.
  package var term: Term

  /// The candidate it voted for in that term; `.none` if it has not voted.
  package var vote: MemberID

  /// The highest index it knows to be committed.
  package var commit: LogIndex

  package init(term: Term = .zero, vote: MemberID = .none, commit: LogIndex = .zero) {
    self.term = term
    self.vote = vote
    self.commit = commit
  }
}
