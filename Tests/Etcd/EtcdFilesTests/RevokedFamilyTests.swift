import MartletInternalProto
import MartletProto
import Testing

@testable import MartletEtcdFiles

@Suite("Revoked certificates in a snapshot for a release without renewals")
struct RevokedFamilyTests {
  private static func family(
    _ number: UInt64,
    of user: String,
    issued: Int64,
    isRevoked: Bool = true
  ) -> Martletpb.CertificateRecord {
    Martletpb.CertificateRecord(
      serial: CertificateSerial.original(family: number).successor(random: 1).text,
      user: user,
      generation: number,
      issued: issued,
      revoked: isRevoked ? 9000 : 0
    )
  }

  @Test func aUsersRevocationReachesItsLatestRevokedSuccessor() {
    let table = Martletpb.CredentialTable(
      certificates: [
        Self.family(2, of: "a", issued: 100), Self.family(1, of: "a", issued: 300),
        Self.family(3, of: "a", issued: 500, isRevoked: false),
        Self.family(4, of: "b", issued: 100), Self.family(5, of: "c", issued: 700),
      ],
      users: [.init(user: "b", time: 200, generation: 4), .init(user: "c", time: 1, generation: 1)]
    )
    #expect(
      table.atLevel8.users == [
        .init(user: "b", time: 200, generation: 4), .init(user: "c", time: 700, generation: 5),
        .init(user: "a", time: 300, generation: 2),
      ]
    )
    #expect(table.atLevel8.certificates == table.certificates)
  }

  @Test func aCertificateThatIsNotRenewableNeedsOnlyItsRecord() {
    var record: Martletpb.CertificateRecord = Self.family(1, of: "a", issued: 100)
    record.serial = String(repeating: "5", count: 40)
    let table = Martletpb.CredentialTable(certificates: [record])
    #expect(table.atLevel8 == table)
  }
}
