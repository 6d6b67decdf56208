import MartletAuth
import MartletBase
import MartletProto
import MartletReplica
import Testing

/// How members compare their states when each has taken over its own files of an etcd.
struct BaselineTests {
  /// A member whose hashes begin at `hash`, and whose users come from a database at an auth revision of its own.
  private func member(hash: UInt32, passwordsAsOf revision: UInt64) throws -> DirectMember {
    let user = Authpb.User(name: Array("ann".utf8), password: [1])
    let member = try DirectMember(tables: { tables in
      tables.isComparable = false
      tables.hash = hash
      guard
        var auth = try? AuthState(
          importing: [user],
          roles: [],
          isEnabled: false,
          revision: revision
        )
      else { preconditionFailure("a user without a role is valid") }
      while auth.revision < 9 { try? auth.addRole(AuthName("r\(auth.revision)".utf8)) }
      tables.auth = auth
    })
    member.lead()
    return member
  }

  @Test func theyAgreeFromTheBaselineOn() throws {
    let members = [
      try member(hash: 1, passwordsAsOf: 3), try member(hash: 2, passwordsAsOf: 5),
    ]
    for member in members {
      #expect(member.machine.stateHash(at: member.machine.stateHash.index) == nil)
    }
    #expect(members[0].machine.auth.users != members[1].machine.auth.users)
    for member in members {
      // A leader proposes the baseline by itself.
      member.machine.tick()
      member.run()
      member.propose(.put, Etcdserverpb.PutRequest(key: [1]).encoded(), .none)
      member.run()
    }
    let hashes = members.map { $0.machine.stateHash }
    #expect(hashes[0] == hashes[1])
    #expect(members[0].machine.stateHash(at: hashes[0].index) == hashes[0].hash)
    #expect(members[0].machine.auth.users == members[1].machine.auth.users)
  }
}
