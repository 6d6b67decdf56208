import MartletBase
import MartletInternalProto
import MartletProto
import MartletReplica
import MartletTestSupport
import Testing

/// The log's entries about settings.
@Suite(.tags(.threads))
struct SettingApplyTests {
  @discardableResult
  private static func set(_ name: String, _ value: String, at member: DirectMember) -> RequestError?
  {
    let request = Martletpb.SetSettingRequest(name: name, value: value)
    member.propose(.setSetting, request.encoded(), RequestHandle(loop: 0, call: 1))
    member.run()
    return member.answers.last?.error
  }

  private static func leader() throws -> DirectMember {
    let member = try DirectMember()
    member.lead()
    return member
  }

  @Test func theTableIsBounded() throws {
    let member = try Self.leader()
    #expect(Self.set("", "x", at: member) == .invalidSetting)
    #expect(Self.set("a", String(repeating: "x", count: 4097), at: member) == .invalidSetting)
    for number in 0..<64 { #expect(Self.set("n\(number)", "x", at: member) == nil) }
    #expect(Self.set("more", "x", at: member) == .invalidSetting)
    #expect(Self.set("n0", "", at: member) == nil)
    let table: SettingTable = member.machine.tables.settings
    #expect(table["n0"] == nil && table["n1"] == "x" && table.version == 65)
    #expect(table.encoded().flatMap(SettingTable.init(decoding:)) == table)
  }

  @Test func aRecoveryPausesTheBackupUntilItIsSetAgain() throws {
    let member = try Self.leader()
    Self.set("backup-url", "s3://bucket", at: member)
    for isRecovery in [false, true] {
      let version: UInt64 = member.machine.tables.settings.version
      let request = Etcdserverpb.BeginHistoryRequest(id: 1, isRecovery: isRecovery)
      member.propose(.beginHistory, request.encoded(), .none)
      member.run()
      #expect(member.machine.tables.isBackupPaused == isRecovery)
      #expect((member.machine.tables.settings.version > version) == isRecovery)
    }
    Self.set("backup-retention", "1d", at: member)
    #expect(member.machine.tables.isBackupPaused)
    Self.set("backup-url", "s3://bucket", at: member)
    #expect(!member.machine.tables.isBackupPaused)
  }

  @Test func theSpaceRulesFollowWithoutAnotherThread() throws {
    let member = try Self.leader()
    var seen: [String?] = []
    member.machine.followSettings { table in
      seen.append(table["quota-backend-bytes"])
      return SpaceRules(quotaBytes: nil, compaction: nil)
    }
    Self.set("quota-backend-bytes", "5", at: member)
    member.run()
    #expect(seen == [nil, "5"])
  }
}
