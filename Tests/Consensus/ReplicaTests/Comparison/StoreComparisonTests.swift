import MartletBase
import MartletInternalProto
import MartletProto
import MartletReplica
import Synchronization
import Testing

/// Polls of stores that are compacted at revision 9, which is the newest one of this member.
struct StoreComparisonTests {
  private final class Members: ComparisonHost, StoreHashes {
    let memberID = MemberID(1)
    let others = [MemberID(2), MemberID(3)]
    let currentRevision = Revision(9)
    let now: UInt64 = 0
    let othersChanges = Atomic<UInt64>(1)
    private let arbiter = Mutex(HashArbiter())

    var replicaStatus: ReplicaStatus { ReplicaStatus() }

    func pause(nanoseconds: UInt64) async -> Bool { true }

    /// Member 3 is at a later revision.
    func reply(
      of member: MemberID,
      at revision: Revision,
      timeoutNanoseconds: UInt64
    ) async -> StoreComparison.Reply {
      guard revision == Revision(0) else { return .elsewhere("compacted") }
      let newest = Revision(member == MemberID(3) ? 10 : 9)
      return .hash(UInt32(member.rawValue), through: newest, compacted: currentRevision)
    }

    func ask(
      _ member: MemberID,
      _ request: Martletpb.HashAtIndexRequest
    ) async -> Martletpb.HashAtIndexResponse? {
      .init(hash: member == memberID ? 0 : othersChanges.load(ordering: .relaxed))
    }

    func withArbiter<Value: Sendable>(_ body: (inout HashArbiter) -> Value) -> Value {
      arbiter.withLock { body(&$0) }
    }

    func arbitrate(
      _ decide: (inout HashArbiter, HashArbiter.Cluster, UInt64) -> [HashArbiter.Action]
    ) -> [HashArbiter.Action] {
      withArbiter { decide(&$0, HashArbiter.Cluster(voters: [memberID] + others), now) }
    }
  }

  private let members = Members()

  /// A member that lacks a range compaction has another hash at the same revision.
  @Test func anIdleStoreIsComparedAfterTheSameChanges() async {
    #expect(await StoreComparison(members, hashes: members).poll().compared == [MemberID(1)])
    members.othersChanges.store(0, ordering: .relaxed)
    #expect(await StoreComparison(members, hashes: members).poll().compared == memberIDs(1...2))
  }

  @Test func anOperatorNeedsNoNextRevision() async {
    let poll = await StoreComparison(members, hashes: members).poll(isForOperator: true)
    #expect(poll.compared == [MemberID(1), MemberID(2)])
  }

  /// Its alarm rejects all writes, so it could never be decided otherwise.
  @Test func anUndecidedMismatchIsPolledAtTheNewestRevision() async {
    let ballots = [HashPoll.Ballot(MemberID(1), .hash(1)), HashPoll.Ballot(MemberID(2), .hash(2))]
    members.judge(HashPoll(at: .revision(Revision(9), compacted: Revision(0)), ballots))
    let poll = await StoreComparison(members, hashes: members).poll()
    #expect(poll.point == .revision(Revision(9), compacted: Revision(9)))
    #expect(poll.compared == [MemberID(1), MemberID(2)])
  }
}
