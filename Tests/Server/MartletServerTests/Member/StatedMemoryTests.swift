import MartletProto
import MartletRPC
import MartletServer
import MartletTestSupport
import Testing

@Suite("An embedded member with a stated memory limit", .realTime, .tags(.timers))
struct StatedMemoryTests {
  private static let limitBytes: Int = 64 << 20

  /// Together they exceed the share of users and roles in `limitBytes`.
  private static func addLargeRoles(at member: TestMember) async throws {
    for letter in ["a", "b", "c"] {
      let name = String(repeating: letter, count: 1 << 20)
      _ = try await AuthClient(member.client).roleAdd(.init(name: name))
    }
  }

  @Test("the limit applies to that member, and not to another in its process")
  func ownPlan() async throws {
    try await withMember(\.memoryLimitBytes, Self.limitBytes) { small in
      await expectFailure(.resourceExhausted) { try await Self.addLargeRoles(at: small) }
      try await withMember(\.memoryLimitBytes, 0) { try await Self.addLargeRoles(at: $0) }
    }
  }

  @Test("the program's own memory closes no connection")
  func sharedProcess() async throws {
    let programMemory = [UInt8](repeating: 1, count: 2 * Self.limitBytes)
    try await withMember(\.memoryLimitBytes, Self.limitBytes) { member in
      let value = String(repeating: "v", count: 1 << 20)
      for _ in 0..<16 { _ = try await member.kv.put(.init("key", value)) }
    }
    withExtendedLifetime(programMemory) {}
  }

  @Test("a limit below the minimum is rejected")
  func minimum() {
    var configuration = ServerConfiguration()
    configuration.memoryLimitBytes = Self.limitBytes - 1
    #expect(throws: ConfigurationError.self) { try configuration.validate() }
  }
}
