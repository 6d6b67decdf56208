import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletReplica
import Testing

private typealias Table = Martletpb.CredentialTable

@Suite("The table of credentials")
struct CredentialTableTests {
  private struct Cluster {
    var table = Table()
    var members = MemberTable(clusterID: ClusterID(1))
    private var changeCount: UInt64 = 0

    init(voters: UInt64 = 3) throws {
      for id in 1...voters {
        try members.add(Member(id: MemberID(id), name: "m\(id)", peerURLs: ["https://m\(id):1"]))
      }
      replace(.init(lineage: "g1", epoch: 1, generations: [generation(1)], active: 1))
    }

    var state: Martletpb.AuthorityState { table.authorities ?? .init() }

    func generation(_ number: UInt64) -> Martletpb.AuthorityGeneration {
      .init(number: number, name: "g\(number)")
    }

    @discardableResult
    mutating func apply(_ change: Martletpb.CredentialChange) -> Table.Outcome {
      var change = change
      changeCount += 1
      if change.id == 0 { change.id = changeCount }
      if change.time == 0 { change.time = 100 }
      return table.apply(change, auth: AuthState(), members: members)
    }

    mutating func replace(_ next: Martletpb.AuthorityState) {
      let outcome = apply(
        .init(authorities: next, previousLineage: state.lineage, previousEpoch: state.epoch)
      )
      #expect(outcome == .applied)
    }

    func rejects(_ record: Martletpb.CertificateRecord) -> Bool {
      Revocations(table).contains(
        serial: record.serial,
        user: record.user,
        authority: "g\(record.generation)",
        issued: record.issued
      )
    }
  }

  private func certificate(
    _ serial: String,
    user: String = "u",
    issued: Int64 = 50,
    generation: UInt64 = 1,
    isDiscovered: Bool = false
  ) -> Martletpb.CertificateRecord {
    .init(
      serial: serial,
      user: user,
      generation: generation,
      issued: issued,
      expires: 1000,
      isDiscovered: isDiscovered
    )
  }

  private func users(administrators: [String], others: [String]) throws -> AuthState {
    var auth = AuthState()
    for name in administrators + others {
      try auth.addUser(AuthName(name.utf8), passwordHash: [], hasNoPassword: true)
    }
    for name in administrators { try auth.grantRole(AuthState.root, to: AuthName(name.utf8)) }
    return auth
  }

  @Test func theCertificatesOfDeletedUsersAreOverdue() throws {
    var cluster = try Cluster()
    let records = [
      certificate("a", user: "gone"), certificate("b"), certificate("c", user: "root"),
      certificate("d", user: "never", isDiscovered: true),
    ]
    cluster.apply(.init(certificates: records))
    let auth = try users(administrators: [], others: ["u"])
    #expect(cluster.table.overdueRevocations(auth: auth, now: 100, of: "u").isEmpty)
    #expect(cluster.table.overdueRevocations(auth: auth, now: 1001).isEmpty)
    for change in cluster.table.overdueRevocations(auth: auth, now: 100) { cluster.apply(change) }
    #expect(records.map(cluster.rejects) == [true, false, false, false])
    #expect(cluster.table.overdueRevocations(auth: auth, now: 100).isEmpty)
  }

  @Test func theTokensOfFormerAdministratorsAreOverdue() throws {
    var cluster = try Cluster()
    for (id, issuer) in zip(UInt64(1)..., ["gone", "demoted", "alice", "root", ""]) {
      cluster.apply(.init(token: .init(id: id, expires: 1000, issuer: .init(user: issuer))))
    }
    let auth = try users(administrators: ["alice"], others: ["demoted"])
    let ids: ClosedRange<UInt64> = 1...5
    #expect(ids.filter { cluster.table.isRevoked(token: $0, auth: auth) } == [1, 2])
    for change in cluster.table.overdueRevocations(auth: auth, now: 100) { cluster.apply(change) }
    #expect(ids.filter { cluster.table.isRevoked(token: $0) } == [1, 2])
  }

  @Test func aDeletionRevokesByNameUnlessThatWouldPreventIt() throws {
    var cluster = try Cluster()
    cluster.apply(.init(certificates: [certificate("a")]))
    let auth = try users(administrators: ["root", "u"], others: [])
    func revoked(deleting user: String, serial: String = "other") -> String? {
      cluster.table.revocation(deleting: user, by: .init(serial: serial), auth: auth)?.revokedUser
    }
    #expect(revoked(deleting: "u") == "u")
    #expect(revoked(deleting: "u", serial: "a") == nil)
    #expect(revoked(deleting: "root") == nil && revoked(deleting: "missing") == nil)
  }

  @Test func revokingAUserCoversExistingCertificatesWhateverTheClocksSay() throws {
    var cluster = try Cluster()
    let ahead = certificate("a", issued: 500)
    cluster.apply(.init(certificates: [ahead]))
    cluster.apply(.init(revokedUser: "u"))
    let unrecorded = certificate("b", isDiscovered: true)
    let behind = certificate("c")
    #expect(cluster.rejects(ahead) && cluster.rejects(unrecorded))
    // A discovery that was proposed before the revocation does not revive a certificate.
    cluster.apply(.init(certificates: [unrecorded, behind]))
    #expect(cluster.rejects(unrecorded) && !cluster.rejects(behind))
    #expect(!cluster.rejects(certificate("d", issued: 101)))
    #expect(!cluster.rejects(certificate("e", user: "other")))
    #expect(!cluster.rejects(certificate("f", generation: 9)), "a foreign authority")
  }

  @Test func aRepeatedChangeHasNoEffect() throws {
    var cluster = try Cluster()
    cluster.apply(.init(id: 77, revokedUser: "u"))
    cluster.apply(.init(certificates: [certificate("a")]))
    #expect(cluster.apply(.init(id: 77, revokedUser: "u")) == .applied)
    #expect(!cluster.rejects(certificate("a")))
  }

  @Test func aRevokedCertificateLosesItsTokensAndObtainsNothing() throws {
    var cluster = try Cluster()
    let actor = Martletpb.Actor(user: "u", serial: "a")
    let other = Martletpb.Actor(user: "u", serial: "b")
    cluster.apply(.init(certificates: [certificate("a"), certificate("b")]))
    cluster.apply(.init(actor: actor, token: .init(id: 1, expires: 200, issuer: actor)))
    cluster.apply(.init(actor: other, token: .init(id: 2, expires: 200, issuer: other)))
    cluster.apply(.init(revokedSerial: "a"))
    #expect([1, 2, 3].map(cluster.table.isRevoked) == [true, false, false])
    #expect(cluster.apply(.init(actor: actor, certificates: [certificate("c")])) == .actorRevoked)
    cluster.apply(.init(revokesAllTokens: true))
    #expect([1, 2, 3].map(cluster.table.isRevoked) == [true, true, true])
  }

  @Test func aClockThatIsAheadRevivesNothing() throws {
    var cluster = try Cluster()
    cluster.apply(.init(certificates: [certificate("a")], token: .init(id: 1, expires: 200)))
    cluster.apply(.init(revokedSerial: "a", revokedTokenID: 1))
    cluster.apply(
      .init(time: 1 << 40, certificates: [certificate("b")], token: .init(id: 2, expires: 1 << 41))
    )
    #expect(cluster.rejects(certificate("a")) && cluster.table.isRevoked(token: 1))
  }

  @Test func aFullTableRefusesToIssueButStillRevokes() throws {
    var cluster = try Cluster()
    cluster.table.certificates = (0..<Table.certificateCountMax).map { certificate("\($0)") }
    #expect(cluster.apply(.init(certificates: [certificate("new")])) == .tableFull)
    #expect(
      cluster.apply(.init(certificates: [certificate("old")], revokedSerial: "old")) == .applied
    )
    #expect(cluster.rejects(certificate("old")))
    #expect(cluster.apply(.init(time: 1001, certificates: [certificate("new")])) == .applied)
  }

  @Test func duringAnUrgentRotationOnlyNewCertificatesObtainCredentials() throws {
    var cluster = try Cluster()
    let before = cluster.state
    cluster.apply(.init(certificates: [certificate("old")]))
    cluster.replace(before.adding(cluster.generation(2), isUrgent: true))
    cluster.apply(.init(certificates: [certificate("new", generation: 2)]))
    let wanted = [certificate("x", generation: 2)]
    #expect(
      cluster.apply(.init(actor: .init(serial: "old"), certificates: wanted)) == .urgentRotation
    )
    #expect(cluster.apply(.init(actor: .init(serial: "new"), certificates: wanted)) == .applied)
    let stale = Martletpb.CredentialChange(
      authorities: before,
      previousLineage: "g1",
      previousEpoch: before.epoch
    )
    #expect(cluster.apply(stale) == .outdated)

    cluster.replace(cluster.state.activating())
    cluster.replace(cluster.state.retiring())
    #expect(cluster.rejects(certificate("old")) && !cluster.rejects(wanted[0]))
    #expect(
      cluster.table.certificates.map(\.serial) == ["new", "x"] && cluster.table.isRevoked(token: 5)
    )
  }

  /// Members adopt, save and report states at random times, and lose what they have not saved.
  @Test(arguments: [false, true])
  func theMembersOfARotationAlwaysAcceptEachOther(leavesBehind: Bool) throws {
    var retirements = 0
    var exclusions = 0
    for seed in 0..<UInt64(200) {
      var random = SeededGenerator(seed: seed)
      var cluster = try Cluster(voters: 3 + 2 * (seed % 2))
      var saved = cluster.members.members.map { _ in cluster.state }
      var inEffect = saved
      for _ in 0..<300 {
        let index = Int.random(in: saved.indices, using: &random)
        let state = cluster.state
        let isAllowed = cluster.table.allowsNextStep(cluster.members, leavesBehind: leavesBehind)
        switch Int.random(in: 0..<20, using: &random) {
        case 0..<5: inEffect[index] = state
        case 5..<9: saved[index] = inEffect[index]
        case 9..<14:
          cluster.apply(
            .init(progress: .init(memberID: UInt64(index + 1), epoch: saved[index].epoch))
          )
        case 14: inEffect[index] = saved[index]
        case 15 where state.generations.count < 3:
          cluster.replace(
            state.adding(cluster.generation(state.newest + 1), isUrgent: leavesBehind)
          )
        case 16... where isAllowed && state.active != state.newest:
          cluster.replace(state.activating())
        case 16... where isAllowed && state.isRotating:
          cluster.replace(state.retiring())
          retirements += 1
        default: break
        }
        let excluded = cluster.table.excluded(of: cluster.members).map { Int($0.id.rawValue) - 1 }
        exclusions += excluded.count
        let included = saved.indices.filter { !excluded.contains($0) }
        let states = included.flatMap { [saved[$0], inEffect[$0]] }
        let areConnected = states.allSatisfy { own in
          states.allSatisfy { own.generation($0.active) != nil }
        }
        try #require(areConnected && included.count > saved.count / 2, "seed \(seed)")
      }
    }
    #expect(retirements > 20 && (exclusions > 0) == leavesBehind)
  }
}
