import MartletBase
import MartletReplica
import MartletServer
import Testing

struct SharedFlagsTests {
  private static let name = "quota-backend-bytes"

  /// The setting after one decision. `flags` are those of the voters 1, 2 and so on.
  private func value(from old: (value: String, owner: UInt64)?, flags: String?...) -> String? {
    var table = SettingTable()
    if let old { table.set(Self.name, to: old.value, flagOwner: MemberID(old.owner)) }
    var voters: [MemberID: [ClusterSetting: String]] = [:]
    for (id, flag) in zip(UInt64(1)..., flags) {
      voters[MemberID(id)] = flag.map { [.quotaBackendBytes: $0] } ?? [:]
    }
    for change in SharedFlags(voters).changes(to: table) {
      table.set(change.setting.name, to: change.value, flagOwner: change.owner)
    }
    #expect(SharedFlags(voters).changes(to: table).isEmpty)
    return table[Self.name]
  }

  @Test func onlyAFlagOfAllVotersBecomesTheSetting() {
    #expect(value(from: nil, flags: "8", "8") == "8")
    #expect(value(from: nil, flags: "8", "1") == nil)
    #expect(value(from: nil, flags: nil, "1") == nil)
  }

  @Test func theSettingFollowsItsOwnerAndOutlivesIt() {
    #expect(value(from: ("8", 1), flags: "9", nil) == "9")
    #expect(value(from: ("8", 1), flags: nil, nil) == nil)
    #expect(value(from: ("8", 1), flags: "9", "8") == "8")
    #expect(value(from: ("8", 7), flags: nil, nil) == "8")
    #expect(value(from: ("8", 7), flags: nil, "1") == "8")
  }

  @Test func aUsersValueStays() {
    #expect(value(from: ("8", 0), flags: "9") == "8")
    var table = SettingTable()
    table.set(Self.name, to: "8")
    table.set(Self.name, to: "9", flagOwner: MemberID(1))
    #expect(table[Self.name] == "8")
  }
}
