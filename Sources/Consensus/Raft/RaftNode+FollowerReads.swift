import MartletBase
import MartletInjection

// A follower's read index in one round trip.
//
// A read that begins at time t needs an index at or above every entry that was committed before t. The commit index of the leader
// L of term T, taken after t, is such an index if
//
//   (a) L has committed an entry of T, so that its commit index covers all earlier terms, and
//   (b) no leader of a later term was elected before t.
//
// A round of heartbeats proves (b): each member of a quorum sends a message in term T after t. A member's term never decreases, and
// is durable before its vote counts, so none of them had voted in a later term before t, and every election needs one of them.
//
// The request of a follower F is also a message that F sends in term T after t, and L is in term T when it handles the request. If
// L and F are a quorum, as with two or three voters, the proof is therefore complete when the request arrives.
//
// - Terms: `step` drops a request of an earlier term, and one of a later term deposes L. A leadership transfer is an election too.
// - Learners do not vote, so neither a learner's request nor a leader that has removed itself counts.
// - Membership changes: there are no joint configurations. L takes the shortcut only if it has applied every change in its log.
//   That log has all entries that were committed up to term T, so the first later leader is elected under L's membership or an older
//   one. Such an election intersects each quorum of L's membership, as it must for L's commits to be safe. F's view of the
//   membership is irrelevant.
// - Delayed and duplicated requests: any arrival is after t, and the commit index only grows. A request proves nothing about reads
//   that began after it was sent, so it confirms only its own context, and is never counted for a round or for another member.
// - Restarts: F's term is durable if it has voted in it. Contexts differ from those before the restart, so a late response matches no
//   new read.
// - Repair: a member that has lost its files may have forgotten a vote in a later term, and rule 4 in `REPAIR.md` needs a quorum of
//   other members. F therefore marks the requests for which it may be counted, and marks none during a repair.
// - Forwarding: a member that does not lead drops requests, so the sender of a request is always the member that reads.
//
// No step depends on a clock. The simulator checks (b) and the index for every response (`ReadIndexFloors`).
extension RaftNode {
  /// Responds to a follower's request of the current term if the follower and this leader are a quorum. Returns whether it did.
  mutating func answerWithoutRound(_ request: borrowing RaftMessage) -> Bool {
    let own = id
    let follower = request.from
    guard request.logTerm == term, log.term(at: log.committed) == term, !isConfigurationPending,
      peers.quorum.result({ $0 == own || $0 == follower }) == .won
        || InjectedBug.readWithoutQuorum.isOn,
      let position = peers.position(of: follower)
    else { return false }
    // The follower also needs the commit index, and the append that brings it may have been lost.
    let heartbeat = heartbeat(for: peers.progress[position])
    if heartbeat.commit > request.commit { messages.append(heartbeat) }
    sendReadIndex(log.committed, for: ReadRequest(from: follower, context: request.context))
    return true
  }
}
