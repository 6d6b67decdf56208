import MartletBase
import MartletMVCC
import MartletProto
import MartletReplica
import Testing

/// The log's entries about limits.
struct LimitApplyTests {
  private static let limit = Martletpb.Limit(name: Array("a".utf8), keys: 1)

  private static func apply(
    _ operation: ReplicatedOperation,
    _ request: some Message,
    at member: DirectMember
  ) -> RequestError? {
    member.propose(operation, request.encoded(), RequestHandle(loop: 0, call: 1))
    member.run()
    return member.answers.last?.error
  }

  private static func set(_ limit: Martletpb.Limit?, at member: DirectMember) -> RequestError? {
    apply(.setLimit, Martletpb.SetLimitRequest(limit: limit), at: member)
  }

  @Test func invalidChangesAreRefused() throws {
    let member = try DirectMember()
    member.lead()
    #expect(Self.set(nil, at: member) == .invalidLimit)
    #expect(Self.set(.init(name: [1], rate: 1), at: member) == .invalidLimit)
    #expect(Self.set(.init(subject: .user, name: [1], rate: 1), at: member) == .userNotFound)
    #expect(member.machine.tables.limits.limits.isEmpty)
  }

  @Test func revokingALeaseFreesSpace() throws {
    let member = try DirectMember()
    member.lead()
    let leased = Etcdserverpb.PutRequest(key: Array("a1".utf8), value: [1], lease: .max)
    let other = Etcdserverpb.PutRequest(key: Array("a2".utf8))
    #expect(
      Self.apply(.leaseGrant, Etcdserverpb.LeaseGrantRequest(ttl: 9, id: .max), at: member) == nil
    )
    #expect(Self.apply(.put, leased, at: member) == nil)
    #expect(Self.set(Self.limit, at: member) == nil)
    #expect(member.store.prefixUses().map(\.used) == [PrefixAmount(bytes: 3, keys: 1)])
    #expect(Self.apply(.put, other, at: member) == .limitExceeded)
    #expect(member.machine.alarms.alarms.isEmpty)
    #expect(Self.apply(.leaseRevoke, Etcdserverpb.LeaseRevokeRequest(id: .max), at: member) == nil)
    #expect(Self.apply(.put, other, at: member) == nil)
  }
}
