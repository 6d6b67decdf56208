import MartletBase
import MartletInternalProto
import MartletProto
import MartletReplica
import Testing

struct BindingTests {
  private static let writer = Martletpb.BackupWriter(memberID: 1, site: "a ip /old", inode: 5)
  private static let record = Martletpb.BackupRecord(
    history: 7,
    url: "old",
    verified: .init(position: .init(index: 30), baseIndex: 20),
    targetMark: 9,
    writer: writer
  )

  private func ledger(_ change: (inout Martletpb.BackupRecord) -> Void) throws -> BackupLedger {
    var stored = Self.record
    change(&stored)
    return BackupLedger(
      continuing: stored,
      history: try #require(HistoryID(7)),
      url: "old",
      key: 0,
      at: StreamPosition(
        index: LogIndex(50),
        term: Term(2),
        revision: Revision(1),
        time: .unknown,
        hash: 0
      )
    )
  }

  @Test func onlyTheOriginalClosesAHistory() throws {
    let history = try #require(HistoryID(7))
    let other = try #require(HistoryID(8))
    let cases: [(Martletpb.BackupWriter?, WriterStanding)] = [
      (Self.writer, .original), (nil, .original),
      (.init(memberID: 2, site: "b", inode: 6), .original),
      (.init(memberID: 1, site: "a ip /old", inode: 6), .original),
      (.init(memberID: 1, site: "b", inode: 5), .mayBeCopy),
      (.init(memberID: 1, site: "b ip /new", inode: 6), .mayBeCopy),
      (.init(memberID: 1, site: "a other /old", inode: 6), .copy),
    ]
    for (own, standing) in cases {
      #expect(WriterStanding(of: own, recorded: Self.writer) == standing)
      #expect(Self.record.needsClosing(history, using: nil, by: own) == (standing == .original))
      #expect(!Self.record.needsClosing(history, using: "old", by: own))
      #expect(!Self.record.needsClosing(other, using: "new", by: own))
    }
  }

  @Test func aMarkOutlivesLeadersButNotTheEndOfTheBackup() throws {
    #expect(try ledger { _ in }.record.targetMark == 9)
    let reopened = try ledger { $0.isClosed = true }.record
    #expect(reopened.targetMark == 0 && reopened.verified == nil && !reopened.isClosed)
  }

  @Test func anAlarmNeedsOneLaterBase() throws {
    var ledger = try ledger { $0.suspectIndex = 40 }
    #expect(ledger.needsBase(after: LogIndex(39)))
    ledger.noteVerified(.init(baseIndex: 41))
    ledger.noteAlarms(in: .init(suspectIndex: 40))
    #expect(ledger.record.doubt.isEmpty)
  }

  @Test func anOlderCopyOfTheTargetIsInDoubt() throws {
    var ledger = try ledger { _ in }
    ledger.noteListed(through: LogIndex(30), applied: LogIndex(50))
    #expect(ledger.record.doubt.isEmpty)
    ledger.noteListed(through: LogIndex(29), applied: LogIndex(50))
    #expect(ledger.needsBase(after: LogIndex(20)))
  }

  @Test(arguments: [-3600, 0, 3600] as [Int64])
  func silenceDoesNotDependOnTheWritersClock(skew: Int64) {
    var heartbeat = BackupHeartbeat()
    func silence(at second: Int64, index: UInt64, written: Int64) -> Int64 {
      heartbeat.noteListing(
        endingAt: LogIndex(index),
        time: Timestamp(milliseconds: (10_000 + written + skew) * 1000),
        now: Timestamp(milliseconds: (10_000 + second) * 1000),
        monotonic: .seconds(second)
      )
      return heartbeat.silence.components.seconds
    }
    #expect(silence(at: 20, index: 1, written: 0) == max(20 - skew, 0))
    #expect(silence(at: 21, index: 2, written: 21) <= 1)
    // The target returns to an older copy, and then to the same end.
    #expect(silence(at: 71, index: 1, written: 0) >= 50)
    #expect(silence(at: 121, index: 2, written: 21) >= 100)
  }
}
