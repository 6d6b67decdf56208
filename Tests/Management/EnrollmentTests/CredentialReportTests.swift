import MartletAuth
import MartletBase
import MartletEnrollment
import MartletInternalProto
import MartletMembership
import MartletProto
import Testing

@Suite("Who still depends on an old authority")
struct CredentialReportTests {
  private static let now: Int64 = 100_000

  struct Case: Sendable {
    var oldUse: Int64 = 0
    var isConnected = false
    /// Nil without a successor, and 0 if that has not been used.
    var newUse: Int64?
    var isNewFromMember = false
    let isNeeded: Bool
  }

  /// The successor was issued 1,000 seconds ago.
  @Test(arguments: [
    Case(isNeeded: true), Case(newUse: 0, isNeeded: false),
    Case(oldUse: now - 7200, newUse: 0, isNeeded: false),
    Case(oldUse: now - 20, newUse: 0, isNeeded: true),
    Case(oldUse: now - 20, newUse: now - 5, isNeeded: true),
    Case(oldUse: now - 700, newUse: now - 5, isNeeded: false),
    Case(oldUse: now - 700, newUse: 0, isNeeded: true),
    Case(oldUse: now, isConnected: true, newUse: now, isNeeded: true),
    Case(newUse: now, isNewFromMember: true, isNeeded: true),
  ])
  func anOldCertificateIsListedUntilItsClientHasReplacedIt(_ given: Case) throws {
    let expires = Self.now + 400 * 86_400
    var table = Martletpb.CredentialTable(
      authorities: .init(generations: [.init(number: 1), .init(number: 2)], active: 2),
      certificates: [.init(serial: "old", user: "root", generation: 1, expires: expires)]
    )
    var uses = [
      Martletpb.CertificateUse(
        serial: "old",
        lastUsed: given.oldUse,
        isConnected: given.isConnected
      )
    ]
    if let newUse = given.newUse {
      let issuer = given.isNewFromMember ? Martletpb.Actor(member: "a") : .init(user: "root")
      table.certificates.append(
        .init(
          serial: "new",
          user: "root",
          generation: 2,
          issued: Self.now - 1000,
          expires: expires,
          issuer: issuer
        )
      )
      uses.append(.init(serial: "new", lastUsed: newUse))
    }
    let root = Authpb.User(name: Array("root".utf8))
    let report = table.report(
      members: MemberTable(clusterID: ClusterID(1)),
      observed: [.init(report: .init(certificateUses: uses))],
      auth: try AuthState(importing: [root], roles: [], isEnabled: false, revision: 1),
      now: Self.now
    )
    #expect(report?.outdated.map(\.certificate?.serial) == (given.isNeeded ? ["old"] : []))
  }

  /// All times are in hours from now.
  @Test(
    arguments: [
      (8760, 721, 0, .valid), (8760, 720, 0, .expiring), (8760, 1, -168, .expiring),
      (8760, 1, -200, .unused), (720, 181, 0, .valid), (720, 179, 0, .expiring), (72, 1, 0, .valid),
      (1, -2, -1, .lockedOut), (8760, -48, -24, .lockedOut), (8760, -48, -26, .expired),
      (8760, -1, -1, .expired),
    ] as [(Int64, Int64, Int64, ClientCertificateState)]
  )
  func theStateOfACertificate(
    validity: Int64,
    expiry: Int64,
    use: Int64,
    state: ClientCertificateState
  ) {
    let notice = Martletpb.CertificateNotice(
      certificate: .init(issued: (expiry - validity) * 3600, expires: expiry * 3600),
      lastUsed: use * 3600
    )
    #expect(ClientCertificateState(notice, now: 0) == state)
  }
}
