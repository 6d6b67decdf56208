import MartletBase
import MartletInternalProto
import MartletProto
import MartletReplica
import Testing

struct BackupLedgerTests {
  private static let url = "s3://bucket"

  private func open(
    after previous: BackupLedger? = nil,
    history: UInt64 = 7,
    url: String = Self.url,
    key: UInt64 = 1
  ) throws -> BackupLedger {
    let term = Term((previous?.record.term ?? 0) + 1)
    return BackupLedger(
      continuing: previous?.record,
      history: try #require(HistoryID(history)),
      url: url,
      key: key,
      at: StreamPosition(
        index: LogIndex(50),
        term: term,
        revision: Revision(1),
        time: .unknown,
        hash: 0
      )
    )
  }

  /// A ledger whose base snapshot at index 20 was verified at second 1000.
  private func verified() throws -> BackupLedger {
    var ledger = try open()
    ledger.noteVerified(.init(time: 1_000_000, baseIndex: 20))
    return ledger
  }

  private func reason(
    _ ledger: BackupLedger,
    base: UInt64 = 20,
    needed: UInt64? = nil,
    interval: Int = 100,
    second: Int64 = 1000
  ) -> BackupLedger.Reason? {
    ledger.reasonToVerify(
      base: LogIndex(base),
      oldestNeeded: needed.map { LogIndex($0) },
      interval: .seconds(interval),
      now: Timestamp(milliseconds: second * 1000)
    )
  }

  private func limit(_ ledger: BackupLedger, needed: UInt64, _ bases: [UInt64]) -> UInt64? {
    ledger.pruningLimit(oldestNeeded: LogIndex(needed), bases: bases.map { LogIndex($0) })?.rawValue
  }

  @Test func aVerificationIsDueForEachReason() throws {
    let ledger = try verified()
    #expect(reason(try open()) == .first)
    #expect(reason(ledger, base: 30, needed: 20, second: 1099) == nil)
    #expect(reason(ledger, second: 1100) == .age)
    #expect(reason(ledger, second: 900) == .age)
    #expect(reason(ledger, base: 30, needed: 30) == .pruning)
    #expect(reason(try open(), interval: 0) == nil)
  }

  @Test func aFailureLastsAcrossLeadersUntilANewBaseIsVerified() throws {
    var ledger = try verified()
    ledger.noteFailure("damaged", at: LogIndex(40))
    ledger = try open(after: ledger)
    ledger.noteDoubt("objects are missing", through: LogIndex(30))
    ledger.noteVerified(.init(baseIndex: 40))
    #expect(ledger.record.doubt == "damaged" && ledger.record.verified?.baseIndex == 20)
    #expect(ledger.needsBase(after: LogIndex(40)) && reason(ledger, base: 40, second: 5000) == nil)
    #expect(
      !ledger.needsBase(after: LogIndex(41)) && reason(ledger, base: 41, interval: 0) == .doubt
    )
    ledger.noteVerified(.init(time: 1_000_000, baseIndex: 41))
    #expect(ledger.record.failures == 0 && reason(ledger, base: 41) == nil)
  }

  @Test func repeatedFailuresDelayBaseSnapshots() throws {
    var ledger = try open()
    let delays: [Duration] = (0..<100).map { _ in
      ledger.noteFailure("damaged", at: LogIndex(40))
      return ledger.baseDelay
    }
    #expect(delays.prefix(3) == [.zero, .seconds(2), .seconds(4)])
    #expect(delays.last == .seconds(3600))
  }

  @Test func aRecordHoldsForOneHistoryTargetAndKey() throws {
    let ledger = try verified()
    #expect(try !open(after: ledger).differs(from: ledger.record))
    #expect(try open(after: ledger, history: 8).record.verified == nil)
    #expect(try open(after: ledger, url: "s3://other").record.verified == nil)
    #expect(try open(after: ledger, key: 2).needsBase(after: LogIndex(50)))
    #expect(ledger.record.requiresKey(at: Self.url) && !ledger.record.requiresKey(at: "s3://other"))
    #expect(try !open(key: 0).record.requiresKey(at: Self.url))
  }

  @Test func pruningEndsAtTheVerifiedBase() throws {
    var ledger = try verified()
    #expect(limit(try open(), needed: 20, [10, 20]) == nil)
    #expect(limit(ledger, needed: 30, [10, 20, 30]) == 20)
    #expect(limit(ledger, needed: 10, [5, 10, 20]) == 10)
    #expect(limit(ledger, needed: 30, [10, 30]) == nil)
    ledger.noteDoubt("objects are missing", through: LogIndex(25))
    #expect(limit(ledger, needed: 20, [10, 20]) == 20)
    #expect(limit(ledger, needed: 20, [10, 20, 30]) == nil)
    ledger.noteFailure("damaged", at: LogIndex(25))
    #expect(limit(ledger, needed: 20, [10, 20]) == nil)
  }
}

struct RebuildBudgetTests {
  @Test func aRebuildLeavesTheMemberItsReserves() {
    let budget = RebuildBudget(storeBytes: 30 << 30, keyCount: 10_000_000)
    func obstacle(disk: Int?, memory: Int?, hasBegun: Bool = false) -> String? {
      budget.obstacle(freeDiskBytes: disk, freeMemoryBytes: memory, hasBegun: hasBegun)
    }
    #expect(obstacle(disk: 40 << 30, memory: 3 << 30) == nil)
    #expect(obstacle(disk: nil, memory: nil) == nil)
    #expect(obstacle(disk: 31 << 30, memory: nil)?.hasSuffix("directory") == true)
    #expect(obstacle(disk: nil, memory: 1 << 30)?.hasSuffix("memory") == true)
    #expect(obstacle(disk: 1 << 30, memory: 1 << 30, hasBegun: true) == nil)
    #expect(obstacle(disk: 100 << 20, memory: nil, hasBegun: true) != nil)
    #expect(obstacle(disk: nil, memory: 10 << 20, hasBegun: true) != nil)
  }
}
