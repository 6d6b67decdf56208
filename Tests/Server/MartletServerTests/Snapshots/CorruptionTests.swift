import MartletProto
import MartletRPC
import MartletServer
import MartletStorage
import MartletTestSupport
import Synchronization
import Testing

/// A cluster in which the data of one member differs (P3 and P4 in Guides/testing.md).
@Suite(
  "A member that differs",
  .serialized,
  .timeLimit(.minutes(10)),
  .realTime,
  .tags(.cluster, .timers)
)
struct CorruptionTests {
  /// Whether members check their data against the others before they serve, from their next start
  /// on.
  private final class Gate: Sendable {
    let isOn = Atomic<Bool>(false)
  }

  /// Changes the stored hash of a stopped member, as if it had applied something else than the
  /// others.
  private static func falsify(_ cluster: TestCluster, _ index: Int) throws {
    let folder = "\(cluster.folder.path)/\(TestCluster.names[index])"
    let store = try LMDBStorage(path: "\(folder)/member/db/store.mdb")
    defer { store.close() }
    let other: [UInt8] = [1, 2, 3, 4]
    #expect(try store.metadata("replica.hash") != other)
    try store.commit(RevisionBatch(metadata: [("replica.hash", other)]))
  }

  /// On a timeout, reports the log and the member's failure, which an embedded member does not log.
  @inline(never)
  private static func awaitRepair(of member: EmbeddedMember, _ log: LogLines) async throws {
    let failure = Task { await member.failure() }
    let line: String? = try? await eventually(within: 60, "the repair") {
      log.containing("the repair has finished").first
    }
    failure.cancel()
    let reason: String = await failure.value ?? "none"
    let lines: String = log.all.joined(separator: "\n")
    try #require(line != nil, "the repair has not finished; failure: \(reason)\n\(lines)")
  }

  @Test("it repairs itself at the same address, and no alarm remains", arguments: [false, true])
  func corrupt(checksAtStart: Bool) async throws {
    let log = LogLines()
    let gate = Gate()
    try await withCluster(3, logger: log.logger, peerURL: nil) { _, configuration in
      if gate.isOn.load(ordering: .relaxed) {
        configuration.featureGates = ["InitialCorruptCheck=true"]
      }
    } _: { cluster in
      try await cluster.put("before", "1")
      let bad = (try await cluster.leader() + 1) % 3
      let id = try await cluster.node(bad).maintenance.status(.init()).header?.memberID ?? 0
      await cluster.stop(bad)
      // A sound member also starts with the check.
      gate.isOn.store(true, ordering: .relaxed)
      try await cluster.start(bad)
      #expect(!log.containing("this member's data matches another member's").isEmpty)
      await cluster.stop(bad)
      try Self.falsify(cluster, bad)
      gate.isOn.store(checksAtStart, ordering: .relaxed)
      try await cluster.start(bad)
      let line = try await eventually(within: 60, "the difference") {
        log.containing("this member's data differs from the others'").first
      }
      #expect(line.contains(" index=") && line.contains(" hashes="))
      #expect(line.contains(" member=\(String(id, radix: 16))"))
      // The others are not blocked meanwhile.
      let other = try cluster.node((bad + 1) % 3)
      _ = try await other.kv.put(.init("during", "2"))
      try await Self.awaitRepair(of: cluster.node(bad).member, log)
      // The client has the port that the system chose at the start.
      try await cluster.expect("before", "1", at: bad)
      try await cluster.expect("during", "2", at: bad)
      _ = try await eventually(within: 60, "the end of the alarm") {
        try await other.maintenance.alarm(.init(action: .get)).alarms.isEmpty ? true : nil
      }
    }
  }

  @Test("a later majority replaces the alarm, although all members have restarted since")
  func laterMajority() async throws {
    let log = LogLines()
    try await withCluster(3, logger: log.logger, peerURL: nil) { _, _ in
    } _: { cluster in
      @Sendable func alarms() async throws -> [UInt64] {
        try await cluster.node(1).maintenance.alarm(.init(action: .get)).alarms.map(\.memberID)
      }
      try await cluster.put("before", "1")
      await cluster.stopAll()
      try Self.falsify(cluster, 0)
      try await cluster.start([0, 1])
      _ = try await eventually(within: 60, "the alarm") { try await alarms() == [0] ? true : nil }
      await cluster.stopAll()
      try await cluster.start([0, 1, 2])
      try await Self.awaitRepair(of: cluster.node(0).member, log)
      _ = try await eventually(within: 60, "its end") { try await alarms().isEmpty ? true : nil }
      try await cluster.put("after", "2")
      try await cluster.expect("before", "1", at: 0)
    }
  }
}
