import MartletAuth
import MartletBase
import MartletInternalProto
import MartletLease
import MartletMembership
import MartletProto
import MartletReplica
import Testing

/// The checks of the replica's parts can fail.
struct InvariantTests {
  private static func position(_ index: UInt64) -> StreamPosition {
    StreamPosition(
      index: LogIndex(index),
      term: Term(1),
      revision: Revision(1),
      time: .unknown,
      hash: 0
    )
  }

  @Test func authenticationNeedsRoot() throws {
    var tables = ReplicatedTables(members: MemberTable(clusterID: ClusterID(1)))
    #expect(tables.findFault() == nil)
    tables.auth = try AuthState(importing: [], roles: [], isEnabled: true, revision: 1)
    #expect(tables.findFault() == "authentication is enabled without root")
  }

  @Test func theActiveAuthorityIsTrusted() {
    var tables = ReplicatedTables(members: MemberTable(clusterID: ClusterID(1)))
    tables.credentials.authorities = .init(generations: [.init(number: 1)], active: 2)
    #expect(tables.findFault() == "the active authority is not trusted")
  }

  @Test func aHalfRevokedLeaseIsAFault() throws {
    let leases = LeaseRegistry()
    _ = try leases.grant(LeaseID(1), seconds: 5, at: LogIndex(1), now: 0)
    for key in 0..<300 { withUnsafeBytes(of: key) { leases.attach($0, to: LeaseID(1)) } }
    var faults: [String?] = []
    _ = leases.revoke(LeaseID(1)) { _ in faults.append(leases.findFault()) }
    #expect(faults.contains { $0?.hasPrefix("0 keys on leases") == true })
    #expect(leases.findFault() == nil)
  }

  @Test func theCheckpointsOfAHoldAscend() {
    var hold = BackupHold(after: .zero, bytesMax: 1000)
    hold.addCheckpoint(Self.position(5))
    #expect(hold.findFault() == nil)
    hold.addCheckpoint(Self.position(4))
    #expect(hold.findFault() != nil)
  }

  @Test func aFailedVerificationLeavesADoubt() {
    var ledger = BackupLedger(
      continuing: nil,
      history: .random(),
      url: "file:///b",
      key: 0,
      at: Self.position(1)
    )
    #expect(ledger.findFault() == nil)
    ledger.noteFailure("", at: LogIndex(1))
    #expect(ledger.findFault() != nil)
  }
}
