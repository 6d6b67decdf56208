import MartletClient
import MartletServer
import MartletTestSupport
import Testing

@Suite(.realTime, .tags(.cluster, .timers))
struct SettingsTests {
  @Test func setListAndUnset() async throws {
    try await ServerKind.martlet.withClient { client in
      let name = "quota-backend-bytes"
      #expect(try await client.settings.set(name, to: "5000000") == nil)
      let setting = try #require(try await client.settings.list()[name])
      #expect(setting.value == "5000000" && setting.changeTimeMilliseconds != nil)
      #expect(setting.members.map(\.source) == [.setting])
      #expect(try await client.maintenance.status(of: client.endpoints[0]).quotaBytes == 5_000_000)
      await expectFailure(.invalidArgument) { try await client.settings.set(name, to: "much") }
      try await client.settings.set("audit-log", to: "/outside/audit.log", checksMembers: false)
      #expect(try await client.settings.list()["audit-log"]?.members.first?.problem != nil)
      #expect(try await client.settings.unset(name) == "5000000")
      #expect(try await client.settings.list()[name]?.members.map(\.source) == [.default])
    }
  }
}
