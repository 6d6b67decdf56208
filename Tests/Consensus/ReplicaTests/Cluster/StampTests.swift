import MartletBase
import MartletMVCC
import MartletProto
import MartletRaft
import MartletReplica
import Testing

/// The leader's stamps give each revision a time, which is the same on all members and never decreases.
struct StampTests {
  private func makeCluster() throws -> (DirectCluster, leader: DirectCluster.Node) {
    let cluster = try DirectCluster()
    for node in cluster.nodes { node.machine.wallClock = Timestamp(milliseconds: 1000) }
    let leader = try cluster.elect()
    cluster.pass(ticks: 3)
    return (cluster, leader)
  }

  /// The origins of all revisions after the first.
  private func origins(_ store: Store) throws -> [RevisionOrigin?] {
    let revisions = (1..<store.currentRevision.rawValue).map { Revision($0 + 1) }
    let origins = try store.origins(of: revisions)
    return revisions.map { origins[$0] }
  }

  private func times(_ cluster: DirectCluster) throws -> Set<[Int64?]> {
    cluster.pass(ticks: 3)
    return Set(try cluster.nodes.map { try origins($0.store).map { $0?.time.milliseconds } })
  }

  @Test func timesDoNotGoBackUnderALeaderWhoseClockIsBehind() throws {
    let (cluster, old) = try makeCluster()
    old.machine.wallClock = Timestamp(milliseconds: 5000)
    cluster.put("a", call: 1, at: cluster.followers[0])
    #expect(try times(cluster) == [[5000]])
    cluster.cutOff(old)
    let new = try cluster.elect(after: old)
    cluster.cutOff(nil)
    cluster.put("b", call: 2, at: new)
    #expect(try times(cluster) == [[5000, 5000]])
    new.machine.wallClock = Timestamp(milliseconds: 5001)
    cluster.put("c", call: 3, at: new)
    #expect(try times(cluster) == [[5000, 5000, 5001]])
  }

  @Test func aLargeRequestFollowsAnEntryWithOnlyTheStamp() throws {
    let (cluster, leader) = try makeCluster()
    let before = leader.machine.status.lastIndex
    leader.machine.wallClock = Timestamp(milliseconds: 2000)
    let put = Etcdserverpb.PutRequest(key: [1], value: [UInt8](repeating: 7, count: 5000))
    for call in 1...2 as ClosedRange<UInt64> { cluster.propose(.put, put, call: call, at: leader) }
    #expect(try times(cluster) == [[2000, 2000]])
    #expect(leader.machine.status.lastIndex == before + 3)
    #expect(leader.answers.map(\.call) == [1, 2])
  }

  @Test func theLogDoesNotKeepTheOriginalOfAStampedRequest() throws {
    let (cluster, leader) = try makeCluster()
    leader.machine.wallClock = Timestamp(milliseconds: 2000)
    var batch = ProposalBatch(epoch: leader.epoch)
    for key in 1...3 as ClosedRange<UInt8> {
      Etcdserverpb.PutRequest(key: [key], value: [UInt8](repeating: 7, count: 3000)).encoded()
        .withUnsafeBytes { batch.append(.put, handle: .none, request: $0) }
    }
    weak var original: ByteBlock?
    do {
      let block = batch.take()
      original = block
      leader.machine.receive(proposals: block)
    }
    #expect(try times(cluster) == [[2000, 2000, 2000]])
    #expect(original == nil)
  }

  @Test func aPeerCannotForgeAStamp() throws {
    let (cluster, leader) = try makeCluster()
    // The key of the stamp's field, and the beginning of a value.
    let stamp: [UInt8] = [0xa0, 0x7d, 0xff, 0xff, 0xff]
    for (number, ending) in [stamp + [1], stamp, []].enumerated() {
      leader.machine.wallClock = Timestamp(milliseconds: 2000 + Int64(number))
      var entry = ByteWriter()
      entry.append(field: 1, varint: RequestHandle.none.rawValue)
      MachineTests.put("a").encoded().withUnsafeBytes {
        entry.append(field: ReplicatedOperation.put.rawValue, content: $0)
      }
      ending.withUnsafeBytes { entry.append($0) }
      var block = ByteWriter()
      block.append(integer: UInt32(entry.count).littleEndian)
      block.append(entry.bytes)
      cluster.followers[0].machine.receive(proposals: block.takeBlock())
      cluster.pass(ticks: 3)
    }
    #expect(try times(cluster) == [[2002]])
  }

  @Test func theAuthorIsTheUserWhoWasChecked() throws {
    let member = try DirectMember()
    member.machine.wallClock = Timestamp(milliseconds: 1000)
    member.lead()
    let user = Proposer(username: "u", authRevision: AuthApplyTests.revision)
    var borrowed = user
    borrowed.isAuthor = false
    func put(_ proposer: Proposer, isFromMember: Bool = false) -> AuthApplyTests.Entry {
      let request = AuthApplyTests.put("a")
      return .init(
        operation: .put,
        request: request,
        proposer: proposer,
        isFromMember: isFromMember
      )
    }
    let later = [put(user), put(borrowed), put(user, isFromMember: true)]
    AuthApplyTests.apply([put(user)] + AuthApplyTests.setUp + later, to: member)
    #expect(try origins(member.store).map { $0?.author } == [[], Array("u".utf8), [], []])
  }
}
