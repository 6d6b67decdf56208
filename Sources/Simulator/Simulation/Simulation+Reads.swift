import MartletBase
import MartletInjection
import MartletRaft
import MartletReplica

/// Checks every read index that a leader sends against the state of the whole cluster when it was requested. This finds a wrong
/// confirmation even if no client happens to see a stale value.
struct ReadIndexFloors {
  private struct Request: Hashable {
    var member: MemberID
    var context: UInt64
  }

  private var floors: [Request: (term: Term, index: UInt64)] = [:]

  /// Records the newest leader's term and the highest applied index. A repair repeats its request; the first one counts.
  mutating func note(_ request: RaftMessage, term: Term, index: UInt64) {
    let key = Request(member: request.from, context: request.context)
    if floors[key] == nil { floors[key] = (term, index) }
  }

  func check(_ response: RaftMessage) throws {
    guard let floor = floors[Request(member: response.to, context: response.context)],
      response.term < floor.term || response.index.rawValue < floor.index
    else { return }
    throw Violation(
      .linearizability,
      "read index \(response.index) of term \(response.term) was requested after term \(floor.term) "
        + "had a leader and entry \(floor.index) was applied"
    )
  }
}

extension Simulation {
  /// Notes a request for a read index that is being sent.
  func noteReadRequest(_ request: inout RaftMessage) {
    let isChecked = scenario == nil || scenario == .readWithoutQuorum
    if isChecked { readIndexFloors.note(request, term: newestLeaderTerm, index: oracle.applied) }
    // Runs with an unrelated injected bug do not depend on the mark.
    if !isChecked { request.logTerm = .zero }
  }

  /// Cuts off the leader together with one member, a learner if there is one, which then requests read indexes. The others
  /// elect a new leader at once if they are a quorum.
  func isolateWithReader(_ leader: SimulatedNode) {
    let others = nodes.filter { $0 !== leader && $0.isUp }
    let learners = others.filter { $0.member?.machine.status.isLearner == true }
    guard let reader = (learners.isEmpty ? others : learners).randomElement(using: &random) else {
      return
    }
    note("leader is cut off with a reader", leader, to: reader)
    let pair = [leader.number, reader.number]
    network.cut { pair.contains($0) != pair.contains($1) }
    healNetworkLater()
    for peer in others where peer !== reader { reportDown(leader, to: peer) }
    for _ in 0..<8 {
      reader.member?.later(milliseconds(1, 1200)) { $0.driver.whenUpToDate { _ in } }
    }
  }

}
