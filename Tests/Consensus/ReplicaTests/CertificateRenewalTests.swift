import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletReplica
import Testing

private typealias Record = Martletpb.CertificateRecord

@Suite("The renewal of certificates")
struct CertificateRenewalTests {
  private struct Cluster {
    var table = Martletpb.CredentialTable()
    var auth = AuthState()
    var level: FeatureLevel = .supported
    var now: Int64 = 0
    private var count: UInt64 = 0

    init() throws {
      try addUser()
      replace(
        .init(lineage: "g1", epoch: 1, generations: [.init(number: 1, name: "g1")], active: 1)
      )
    }

    var state: Martletpb.AuthorityState { table.authorities ?? .init() }

    mutating func addUser() throws {
      try auth.addUser(AuthName("app".utf8), passwordHash: [], hasNoPassword: true)
    }

    @discardableResult
    mutating func apply(_ change: Martletpb.CredentialChange) -> Martletpb.CredentialTable.Outcome {
      var change = change
      count += 1
      change.id = count
      change.time = now
      return table.apply(change, auth: auth, members: MemberTable(clusterID: ClusterID(1)))
    }

    mutating func replace(_ next: Martletpb.AuthorityState) {
      apply(.init(authorities: next, previousLineage: state.lineage, previousEpoch: state.epoch))
    }

    mutating func rotate(isUrgent: Bool) {
      let number: UInt64 = state.newest + 1
      replace(state.adding(.init(number: number, name: "g\(number)"), isUrgent: isUrgent))
      replace(state.activating())
    }

    /// A certificate for 1000 seconds.
    mutating func issue(isRecorded: Bool = true) -> Record {
      count += 1
      let record = Record(
        serial: CertificateSerial.original(family: count, random: 0).text,
        user: "app",
        generation: state.active,
        issued: now,
        expires: now + 1000,
        isDiscovered: !isRecorded
      )
      if isRecorded { apply(.init(certificates: [record])) }
      return record
    }

    mutating func decide(_ current: Record, isForced: Bool = true) -> RenewalDecision {
      count += 1
      var presented: Record = current
      presented.isDiscovered = true
      return table.renewal(
        of: presented,
        isForced: isForced,
        auth: auth,
        level: level,
        now: now,
        random: count
      )
    }

    mutating func renew(_ current: Record, isForced: Bool = true) -> Record? {
      guard case .issue(let successor, let change) = decide(current, isForced: isForced) else {
        return nil
      }
      return change.map { apply($0) } ?? .applied == .applied ? successor : nil
    }

    func accepts(_ record: Record) -> Bool {
      !Revocations(table).contains(
        serial: record.serial,
        user: record.user,
        authority: "g\(record.generation)",
        issued: record.issued
      )
    }
  }

  @Test func aRenewalIsDueAfterHalfOfTheLifetimeAndGrantsNothingMore() throws {
    var cluster = try Cluster()
    let first: Record = cluster.issue()
    cluster.now = 499
    #expect(cluster.decide(first, isForced: false) == .notDue)
    cluster.now = 500
    let renewed: Record? = cluster.renew(first, isForced: false)
    let second: Record = try #require(renewed)
    #expect(second.user == "app" && second.issued == 500 && second.expires == 1500)
    #expect(cluster.accepts(first) && cluster.accepts(second))
    cluster.now = 1001
    #expect(cluster.decide(first) == .refuse(.expired))
    cluster.level = .minimum
    #expect(cluster.decide(second) == .refuse(.featureLevelTooLow))
    var last: Record = second
    last.serial = String(repeating: "5", count: 40)
    #expect(cluster.decide(last) == .refuse(.notRenewable))
  }

  @Test func aLoopOfRenewalsKeepsOneRecordAndRarelyWritesToTheLog() throws {
    var cluster = try Cluster()
    var current: Record = cluster.issue()
    let before: Int = cluster.table.receipts.count
    for second in 1...610 {
      cluster.now = Int64(second)
      let renewed: Record? = cluster.renew(current)
      current = try #require(renewed)
      #expect(cluster.table.certificates.map(\.expires) == [current.expires])
    }
    #expect(cluster.table.receipts.count - before == 10)
  }

  @Test func onlyAnOrdinaryRotationIsFollowed() throws {
    var cluster = try Cluster()
    let first: Record = cluster.issue()
    cluster.rotate(isUrgent: false)
    let renewed: Record? = cluster.renew(first, isForced: false)
    let second: Record = try #require(renewed)
    #expect(second.generation == 2)
    cluster.now = 600
    guard case .issue(_, let change?) = cluster.decide(second) else { throw CancellationError() }
    cluster.rotate(isUrgent: true)
    #expect(cluster.apply(change) == .urgentRotation)
    #expect(cluster.decide(first) == .refuse(.urgentRotation))
    #expect(cluster.decide(second) == .refuse(.urgentRotation))
    let replacement: Record = cluster.issue()
    #expect(cluster.renew(replacement)?.generation == 3)
  }

  @Test func aRenewalThatIsAppliedAfterItsUsersDeletionIsRefused() throws {
    var cluster = try Cluster()
    let first: Record = cluster.issue()
    cluster.now = 600
    guard case .issue(_, let change?) = cluster.decide(first) else { throw CancellationError() }
    try cluster.auth.deleteUser(AuthName("app".utf8))
    #expect(cluster.apply(change) == .actorRevoked)
    #expect(cluster.table.certificates == [first])
  }

  @Test func aRevocationIncludesTheTokensOfThePredecessors() throws {
    var cluster = try Cluster()
    let first: Record = cluster.issue()
    let token = Martletpb.TokenRecord(id: 7, expires: 9000, issuer: .init(serial: first.serial))
    cluster.apply(.init(token: token))
    cluster.now = 600
    let renewed: Record? = cluster.renew(first)
    cluster.apply(.init(revokedSerial: try #require(renewed).serial))
    #expect(cluster.table.isRevoked(token: 7))
  }

  @Test func aCertificateThatFollowsItsUsersRevocationStaysValid() throws {
    var cluster = try Cluster()
    cluster.apply(.init(revokedUser: "app"))
    let first: Record = cluster.issue()
    cluster.now = 600
    #expect(cluster.renew(first) != nil)
    #expect(cluster.accepts(first))
  }

  /// A release without renewals leaves such a table.
  @Test func aRevocationOfAnyRecordOfAFamilyCounts() throws {
    var cluster = try Cluster()
    cluster.apply(.init(revokedUser: "app"))
    cluster.now = 1
    var first: Record = cluster.issue()
    cluster.now = 600
    #expect(cluster.renew(first) != nil)
    first.revoked = 700
    cluster.table.certificates.append(first)
    #expect(!cluster.accepts(first))
  }

  /// Copies of a certificate are renewed, and the proposals are applied late. In between, the access ends in one of its ways.
  @Test(arguments: UInt64(1)...200)
  func theEndOfAccessCoversAllSuccessors(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    var cluster = try Cluster()
    let isRecorded: Bool = .random(using: &random)
    var family: [Record] = [cluster.issue(isRecorded: isRecorded)]
    var pending: [(successor: Record, change: Martletpb.CredentialChange)] = []
    let end: Int = .random(in: 0..<20, using: &random)
    for step in 0..<30 {
      cluster.now += .random(in: 0...70, using: &random)
      let some: Record = try #require(family.randomElement(using: &random))
      if case .issue(let successor, let change) = cluster.decide(some) {
        #expect(step <= end, "a renewal was granted after the end")
        if let change { pending.append((successor, change)) } else { family.append(successor) }
      }
      if step == end { try endAccess(of: some, way: seed % (isRecorded ? 3 : 2), &cluster) }
      if !pending.isEmpty, Bool.random(using: &random) {
        let late = pending.remove(at: .random(in: pending.indices, using: &random))
        if cluster.apply(late.change) == .applied { family.append(late.successor) }
      }
      #expect(cluster.table.certificates.count <= 1)
      #expect(family.allSatisfy { $0.expires < cluster.now || cluster.accepts($0) == (step < end) })
    }
  }

  private func endAccess(of certificate: Record, way: UInt64, _ cluster: inout Cluster) throws {
    var file: Record = certificate
    file.isDiscovered = true
    switch way {
    case 0: cluster.apply(.init(certificates: [file], revokedSerial: file.serial))
    case 1: cluster.apply(.init(revokedUser: "app"))
    default:
      // A deletion without a revocation before it, and a new user of the same name.
      try cluster.auth.deleteUser(AuthName("app".utf8))
      for change in cluster.table.overdueRevocations(auth: cluster.auth, now: cluster.now) {
        cluster.apply(change)
      }
      try cluster.addUser()
    }
  }
}
