import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
import MartletReplica
import MartletSimulatedDisks
import MartletStorage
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
    #expect(Self.set(.init(subject: .role, name: [1], rate: 1), at: member) == .roleNotFound)
    #expect(member.machine.tables.limits.limits.isEmpty)
  }

  /// The users 1 and 2 have the role 9, and the user 3 has none.
  private static func team(level: FeatureLevel = .supported) throws -> DirectMember {
    var auth = AuthState()
    try auth.addRole([9])
    for user in UInt8(1)...3 { try auth.addUser([user], passwordHash: [], hasNoPassword: true) }
    for user in UInt8(1)...2 { try auth.grantRole([9], to: [user]) }
    let member = try DirectMember({ $0.offeredLevel = level }, tables: { $0.auth = auth })
    member.lead()
    return member
  }

  private static func grant(_ id: Int64, to user: UInt8, at member: DirectMember) -> RequestError? {
    var batch = ProposalBatch(epoch: DirectMember.epoch)
    Etcdserverpb.LeaseGrantRequest(ttl: 9, id: id).encoded().withUnsafeBytes {
      let proposer = Proposer(username: [user], authRevision: 0)
      batch.append(
        .leaseGrant,
        handle: RequestHandle(loop: 0, call: 1),
        request: $0,
        proposer: proposer
      )
    }
    member.machine.receive(proposals: batch.take())
    member.run()
    return member.answers.last?.error
  }

  @Test func theUsersOfARoleShareItsLeases() throws {
    let member = try Self.team()
    #expect(Self.grant(1, to: 1, at: member) == nil)
    #expect(Self.set(.init(subject: .role, name: [9], leases: 2), at: member) == nil)
    #expect(Self.grant(2, to: 2, at: member) == nil)
    #expect(Self.grant(3, to: 1, at: member) == .limitExceeded)
    #expect(Self.grant(3, to: 3, at: member) == nil)
    #expect(Self.apply(.leaseRevoke, Etcdserverpb.LeaseRevokeRequest(id: 2), at: member) == nil)
    #expect(Self.grant(4, to: 1, at: member) == nil)

    // A new user of the role brings its leases along.
    let join = Etcdserverpb.AuthUserGrantRoleRequest(user: "\u{3}", role: "\u{9}")
    #expect(Self.apply(.authUserGrantRole, join, at: member) == nil)
    #expect(Self.apply(.leaseRevoke, Etcdserverpb.LeaseRevokeRequest(id: 4), at: member) == nil)
    #expect(Self.grant(5, to: 3, at: member) == .limitExceeded)
  }

  @Test(arguments: [FeatureLevel.minimum, .teams])
  func ownersAreStoredFromTheirLevelOn(level: FeatureLevel) throws {
    let member = try Self.team(level: level)
    #expect(Self.grant(1, to: 1, at: member) == nil)
    let refusal: RequestError? = Self.set(.init(subject: .user, name: [1], leases: 1), at: member)
    #expect(refusal == (level == .teams ? nil : .featureLevelTooLow))
    try #require(member.machine.seal()).job.run()
    let restored = LeaseRegistry()
    try restored.restore(from: TieredStorage(over: member.base))
    #expect(restored.count(ownedBy: UserGroup(UserKey([1]))) == (level == .teams ? 1 : 0))
    #expect(restored.stored(LeaseID(1))?.encoded().count == (level == .teams ? 32 : 24))
    #expect(UserKey("a".utf8).rawValue == 0xaf63_dc4c_8601_ec8c)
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
