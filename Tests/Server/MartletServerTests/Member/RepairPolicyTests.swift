import MartletBase
import MartletMemberFiles
import MartletMembership
import MartletRepair
import MartletServer
import MartletStorage
import Testing

@Suite("The policies of repairs and scrubs") struct RepairPolicyTests {
  private static let day: Int64 = 24 * 3600

  @Test("three repairs a day begin at once; later ones wait ever longer, up to an hour")
  func delays() {
    var history = RepairHistory()
    var delays: [Int64] = []
    for now in Int64(1000)..<1050 {
      history.add(.store, at: now)
      delays.append(history.delaySeconds(now: now))
    }
    #expect(delays.prefix(11) == [0, 0, 0, 60, 120, 240, 480, 960, 1920, 3600, 3600])
    #expect(delays.last == 3600)
    #expect(history.delaySeconds(now: 1049 + 3000) == 600)
    #expect(history.delaySeconds(now: 1049 + 3600) == 0)
    #expect(history.delaySeconds(now: 0) == 3600, "a clock that was set back")
    history.add(.log, at: 1049 + Self.day)
    #expect(history.delaySeconds(now: 1049 + Self.day) == 0)
    #expect(history.counts == [.store: 50, .log: 1])
    #expect(RepairHistory(history.fields) == history)
  }

  @Test("a member that restarts more often than it scrubs is scrubbed too")
  func schedule() {
    let day = Double(Self.day)
    var schedule = ScrubSchedule(nil, now: 0)
    #expect(schedule.wait(interval: day, jitter: 0, now: 0) == day)
    #expect(schedule.wait(interval: day, jitter: 0.5, now: 0) == day * 0.95)
    schedule = ScrubSchedule(schedule.fields, now: day / 2)
    #expect(schedule.wait(interval: day, jitter: 0, now: day / 2) == day / 2)
    #expect(schedule.wait(interval: day, jitter: 0.5, now: 9 * day).rounded() == 300)
    schedule.noteScrub(ofBytes: 7, at: 9 * day)
    #expect(ScrubSchedule(schedule.fields, now: 0) == schedule)
    #expect(schedule.wait(interval: day, jitter: 0, now: 0) == day, "a clock that was set back")
  }

  @Test("a scrub reads 50 MB a second, and does not hurry after a stall")
  func throttle() {
    var throttle = ScrubThrottle(now: 0)
    #expect(throttle.pause(afterBytes: 1_000_000, now: 5_000_000) == 15_000_000)
    #expect(throttle.pause(afterBytes: 1_000_000, now: 900_000_000) == 0)
    #expect(throttle.pause(afterBytes: 1_000_000, now: 901_000_000) == 19_000_000)
  }

  @Test("a configuration mistake is not damage")
  func classification() {
    let mistakes: [any Error] = [
      StorageError.keyRequired(path: "p"), StorageError.diskFull(during: "a commit"),
      StorageError.formatNewer(path: "p", found: 9, supported: 2),
      DataDirectoryError.keyRequired("p"), DataDirectoryError.wrongKey("p", keyFile: "k"),
      DataDirectoryError.newerFormat(9, directory: "p"), MemberTableDecodeError.newerFormat(9),
    ]
    for mistake in mistakes { #expect(Damage(mistake) == nil, "\(mistake)") }
    #expect(Damage(StorageError.corrupt(path: "p", reason: "r"))?.cause == .store)
    #expect(Damage(DataDirectoryError.identityMissing("p"))?.cause == .identity)
  }

  @Test("no changed or truncated record is read")
  func recordFile() throws {
    let folder = try TemporaryFolder()
    let file = RecordFile(folder.path + "/record")
    var table = MemberTable(clusterID: ClusterID(9))
    try table.add(
      Member(id: MemberID(1), name: "a", peerURLs: ["http://a:1"], clientURLs: [], isLearner: false)
    )
    let known = KnownMembers(memberID: MemberID(1), table: table, logLocation: "/a b")
    try file.write(known.fields)
    #expect(KnownMembers(file.read()) == known)
    #expect(!known.hasVotingPeer)
    let bytes = Array(try TemporaryFolder.read(file.path).utf8)
    for index in bytes.indices {
      var flipped = bytes
      flipped[index] ^= 1
      for damaged in [flipped, Array(bytes[..<index])] {
        _ = try folder.write(String(decoding: damaged, as: UTF8.self), to: "record")
        #expect(file.read() == nil, "at \(index)")
      }
    }
  }
}
