import MartletBase
import MartletInternalProto
import MartletProto
import MartletRaft
import MartletReplica
import Testing

/// A member that got a snapshot while the backup's target was down fetches the entries that its peers hold.
struct BackfillTests {
  private let cluster: SmallCluster
  private let seeded: ReplicaMachine
  /// The end of the backup.
  private let uploaded: StreamPosition

  init() throws {
    cluster = try SmallCluster(catchUp: 2)
    for member in cluster.members { member.machine.holdLogForBackup(bytesMax: 16 << 20) }
    let leader = try cluster.elect()
    try cluster.tick(5)
    try cluster.put("early", "value")
    uploaded = leader.machine.position
    let late = try #require(cluster.members.first { $0 !== leader })
    seeded = late.machine
    cluster.away = [late.id]
    // More than one response holds.
    for _ in 0..<8 { try cluster.put("key", String(repeating: "x", count: 300_000)) }
    // Only the third member keeps them, so the leader has to send a snapshot.
    _ = leader.machine.releaseBackupHold(through: leader.machine.position.index)
    cluster.away = []
    try cluster.tick(5)
    try cluster.put("last", "value")
  }

  private typealias Response = Martletpb.AppliedEntriesResponse

  /// Runs a backfill whose responses pass through `relay`. Returns whether it has succeeded.
  private func backfill(relay: (Response) -> Response? = { $0 }) throws -> Bool {
    let begun = seeded.beginBackfill(wanted: uploaded.index - 1, needed: uploaded.index)
    var backfill = try #require(begun)
    for _ in 0..<100 {
      guard let next = backfill.next else { return seeded.finishBackfill(backfill) }
      _ = backfill.receive(relay(cluster[next.peer].machine.respond(to: next.request)))
    }
    Issue.record("the backfill does not end")
    return false
  }

  private func entries(of machine: ReplicaMachine) -> [Entry]? {
    machine.appliedEntries(
      after: uploaded.index - 1,
      through: seeded.position.index,
      bytesMax: .max
    )
  }

  @Test(arguments: [0, 3]) func theEntriesAreHeldUntilTheyAreUploaded(failures: Int) throws {
    #expect(!seeded.hasEntries(after: uploaded.index))
    var calls = 0
    let isFilled = try backfill { response in
      calls += 1
      return calls > failures ? response : nil
    }
    #expect(isFilled)
    try cluster.put("later", "value")
    let fetched = try #require(entries(of: seeded))
    #expect(cluster.members.count { entries(of: $0.machine) == fetched } == 2)
    #expect(!seeded.contradicts(uploaded, entries: [fetched[0]]))
    #expect(seeded.backupHeldBytes > 8 * 300_000)
    #expect(seeded.beginBackfill(wanted: .zero, needed: uploaded.index) == nil)
    #expect(seeded.releaseBackupHold(through: seeded.position.index))
    #expect(!seeded.hasEntries(after: uploaded.index))
  }

  @Test func itEndsWhenNoPeerRespondsOrHasTheEntries() throws {
    #expect(try !backfill { _ in nil })
    for member in cluster.members {
      _ = member.machine.releaseBackupHold(through: uploaded.index + 1)
    }
    #expect(try !backfill())
  }

  @Test func itRespectsTheLimitOfTheHold() throws {
    seeded.limitBackupHold(bytesMax: 1 << 20)
    #expect(try !backfill())
    #expect(seeded.backupHeldBytes <= 1 << 20)
  }

  @Test(arguments: 0..<4) func entriesThatDoNotLeadUpToTheLogAreRejected(fault: Int) throws {
    let isFilled = try backfill { response in
      var response = response
      guard !response.entries.isEmpty else { return response }
      switch fault {
      case 0: response.entries[0].index = .max
      case 1: response.entries[0].type = Raftpb.EntryType(rawValue: 77)
      case 2: response.entries.append(response.entries[0])
      default:
        response.previousTerm += 1
        for place in response.entries.indices { response.entries[place].term += 1 }
      }
      return response
    }
    #expect(!isFilled && !seeded.hasEntries(after: uploaded.index))
  }
}
