import MartletBase
import MartletMVCC
import MartletReplica
import MartletStorage
import Testing

struct RetentionLimitsTests {
  /// Whether pins are revoked at each of these moments, in a store with a quota of 1000 bytes.
  private func revokes(
    _ moments: [(second: UInt64, bytes: Int, isBlocked: Bool)],
    isDiskFull: Bool = false
  ) -> [Bool] {
    var limits = RetentionLimits(quotaBytes: 1000)
    return moments.map { moment in
      limits.mustRevokePins(
        isBlocked: moment.isBlocked,
        bytesInUse: moment.bytes,
        isDiskFull: isDiskFull,
        now: moment.second * 1_000_000_000
      )
    }
  }

  @Test func eachWaitHasATimeLimit() {
    #expect(revokes([(5, 0, true), (24, 0, true), (25, 0, true)]) == [false, false, true])
    #expect(revokes([(5, 0, true), (24, 0, false), (25, 0, true)]) == [false, false, false])
  }

  @Test func growthEndsTheWait() {
    #expect(revokes([(0, 600, true), (0, 700, true), (0, 701, true)]) == [false, false, true])
    #expect(revokes([(0, 2000, true), (0, 2001, true)]) == [false, true])
  }

  /// In MiB: a snapshot of 600 under a quota of 1000, which may retain 250. `now` is the file, the size in use, and what was flushed.
  @Test(arguments: [
    // Clients overwrite data, and add some.
    ((850, 600, 250), false), ((851, 600, 251), true), ((950, 950, 350), false),
    // Compactions rewrite pages, or free them.
    ((1450, 600, 10), false), ((1451, 600, 10), true), ((610, 100, 10), false),
  ])
  func aSnapshotIsCancelledForTheWritesOfClients(now: (Int, Int, Int), isCancelled: Bool) {
    func cancels(_ purpose: ExportPurpose) -> Bool {
      RetentionLimits(quotaBytes: 1000 << 20).mustCancel(
        purpose,
        from: (600 << 20, 600 << 20, 600 << 20, 0),
        to: (now.0 << 20, now.0 << 20, now.1 << 20, now.2 << 20)
      )
    }
    #expect(cancels(.backup) == isCancelled && !cancels(.member))
  }

  @Test(arguments: [nil, Int.max])
  func withoutAQuotaOnlyAFullDiskLimitsReaders(quotaBytes: Int?) {
    var limits = RetentionLimits(quotaBytes: quotaBytes)
    let start: FileGrowth = (10 << 30, 10 << 30, 10 << 30, 0)
    let now: FileGrowth = (40 << 30, 40 << 30, 10 << 30, 30 << 30)
    for bytes in [10 << 30, 12 << 30] {
      let revokes = limits.mustRevokePins(
        isBlocked: true,
        bytesInUse: bytes,
        isDiskFull: false,
        now: 0
      )
      #expect(!revokes)
    }
    #expect(!limits.mustCancel(.backup, from: start, to: now))
    #expect(!limits.mustCancel(.member, from: start, to: now))
    _ = limits.mustRevokePins(isBlocked: false, bytesInUse: 0, isDiskFull: true, now: 0)
    #expect(limits.mustCancel(.backup, from: start, to: now))
  }

  @Test func growingMemoryEndsTheWait() {
    var limits = RetentionLimits(quotaBytes: nil)
    let revokes: [Bool] = [500, 800, 801].map { bytes in
      var store = StoreAccount()
      store.indexBytesReserved = bytes
      var memory = MemoryAccount()
      memory.update(.init(store), MemoryAllowance(bytes: 1000, unflushedBytes: 0, slackBytes: 100))
      return limits.mustRevokePins(
        isBlocked: true,
        bytesInUse: 0,
        memory: memory,
        isDiskFull: false,
        now: 0
      )
    }
    #expect(revokes == [false, false, true])
  }

  @Test func thereIsNoWaitOnAFullDisk() {
    #expect(revokes([(0, 0, false), (0, 0, true)], isDiskFull: true) == [false, true])
  }
}
