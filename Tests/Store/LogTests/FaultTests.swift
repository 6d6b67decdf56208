import Glibc
import MartletBase
import MartletFiles
import MartletLog
import MartletSimulatedDisks
import MartletTestSupport
import Testing

/// Disk errors: nothing that failed is acknowledged, the error names its file and reason, and the
/// log goes on after it is reopened (D2 in Guides/testing.md).
@Suite struct FaultTests {
  @Test func aFailedSyncSticksAndItsBatchIsGoneAfterReopening() throws {
    let files = SimulatedFileSystem(seed: 1)
    let (log, _) = try openLog(files)
    try log.write([entry(1, "kept")], hardState(1, 1, 1))
    try log.append(batch([entry(2, "lost")], hardState(2, 2, 1)))
    files.fail(.syncData, code: EIO)
    let error = LogError.failed(.syncData, file: segmentPath(1), code: EIO)
    #expect(throws: error) { try log.sync() }
    #expect(throws: error) { try log.sync() }
    #expect(throws: error) { try log.append(batch([entry(3)])) }
    #expect(log.failure == error)
    #expect(try log.reopen() == 0)
    #expect(log.failure == nil && log.lastIndex == LogIndex(1))
    files.crash()
    let (_, recovered) = try openLog(files)
    #expect(recovered.entries == [entry(1, "kept")])
    #expect(recovered.hardState == hardState(1, 1, 1))
  }

  @Test(arguments: 0..<50)
  func aRestartAfterAFailedSyncTrustsNoCleanPage(seed: UInt64) throws {
    // The failed sync leaves pages that look clean and are not on the disk. What the next process reads
    // from them, and reports as recovered, must survive a power cut.
    let files = SimulatedFileSystem(seed: seed)
    do {
      let (log, _) = try openLog(files)
      try log.write([entry(1, "a")])
      try log.append(batch([entry(2, "b")]))
      try log.append(batch([entry(3, "c")]))
      files.fail(.syncData)
      #expect(throws: LogError.self) { try log.sync() }
    }
    files.restart()
    let before = try openLog(files).recovered
    #expect(before.entries.count == 3)
    files.crash()
    let after = try openLog(files).recovered
    #expect(after.entries == before.entries, "seed \(seed)")
  }

  @Test func aFullDiskIsToldApartAndHealsByReopening() throws {
    let files = SimulatedFileSystem(seed: 2)
    let (log, _) = try openLog(files)
    files.limit(bytes: files.usedBytes)
    var synced: UInt64 = 0
    var failure: LogError?
    while failure == nil {
      do {
        try log.write([entry(synced + 1, String(repeating: "f", count: 500))])
        synced += 1
      } catch {
        failure = error
      }
    }
    #expect(synced > 3)
    #expect(failure == .diskFull(file: directory + "/prepare.tmp"))
    #expect(throws: LogError.diskFull(file: directory + "/prepare.tmp")) { _ = try log.reopen() }
    #expect(log.failure != nil)
    files.limit(bytes: nil)
    #expect(try log.reopen() == 0)
    #expect(log.lastIndex == LogIndex(synced))
    try log.write([entry(synced + 1)])
    files.crash()
    #expect(try openLog(files).recovered.entries.count == Int(synced) + 1)
  }

  @Test func aFullDiskLeavesNoHalfSegment() throws {
    let files = SimulatedFileSystem(seed: 3)
    let (log, _) = try openLog(files)
    files.limit(bytes: files.usedBytes + 100)
    #expect(throws: LogError.diskFull(file: directory + "/prepare.tmp")) {
      try log.preparer.prepare()
    }
    #expect(try !files.list(directory).contains("prepare.tmp"))
    #expect(log.failure == nil, "preparing ahead must not stop the log")
    try log.write([entry(1)])
    files.limit(bytes: nil)
    try log.preparer.prepare()
    #expect(log.preparer.isReady)
  }

  /// The disk stays full: whatever the log releases is taken by another process.
  @Test(arguments: [false, true])
  func theReserveBecomesASegmentWhereverItsPreparationIsInterrupted(losesPower: Bool) throws {
    for step in 0... {
      let files = SimulatedFileSystem(seed: UInt64(step))
      var (log, _) = try openLog(files)
      try log.write([entry(1)])
      let reserve = directory + "/" + SegmentNames.reserve
      files.setContent(reserve, [UInt8](repeating: 0, count: small.segmentBytesMax))
      files.limit(bytes: files.usedBytes)
      files.stop(atOperation: files.operationCount + step)
      let isInterrupted = (try? log.preparer.prepareInReserve()) == nil
      if losesPower { files.crash() } else { files.restart() }
      (log, _) = try openLog(files)
      files.limit(bytes: files.usedBytes)
      try log.preparer.prepareInReserve()
      #expect(files.content(reserve) == nil, "step \(step)")
      var index: UInt64 = 1
      while log.segmentCount == 1 {
        index += 1
        try log.write([entry(index, String(repeating: "r", count: 500))])
      }
      files.crash()
      #expect(try openLog(files).recovered.entries.count == Int(index), "step \(step)")
      if !isInterrupted { break }
    }
  }

  @Test func everyFailingOperationOfAMoveToANewSegmentHeals() throws {
    let operations: [FileOperation] = [
      .open, .preallocate, .write, .syncData, .rename, .syncDirectory, .size, .read,
    ]
    for operation in operations {
      for skip in 0..<5 {
        let files = SimulatedFileSystem(seed: UInt64(skip))
        let (log, _) = try openLog(files)
        let payload = String(repeating: "m", count: 1900)
        try log.write([entry(1, payload)])
        files.fail(operation, skip: skip)
        var index: UInt64 = 2
        while index < 12 {
          do {
            try log.write([entry(index, payload)])
            index += 1
          } catch {
            #expect(try log.reopen() == 0)
            #expect(log.lastIndex == LogIndex(index - 1), "\(operation) \(skip)")
          }
        }
        files.crash()
        let (_, recovered) = try openLog(files)
        #expect(recovered.entries.count == 11, "\(operation) \(skip)")
      }
    }
  }

  /// When the log moves on to the next segment, it syncs the current one and may fail afterwards.
  /// The owner then appends only what is not durable yet, and nothing durable is lost if the power
  /// fails during that. Appending everything again would take away durable entries that the hard
  /// state refers to, and would record the mark of a snapshot twice.
  @Test(.optimizedBuild) func onlyWhatIsNotDurableIsAppendedAgain() throws {
    let operations: [FileOperation] = [.open, .preallocate, .write, .syncData, .rename]
    let work = reopenedWork()
    var states = [LogModel()]
    states[0].write([entry(1, "old"), entry(2, "old")], hardState(1, 1, 1), nil)
    for item in work {
      var next = states[states.count - 1]
      next.write(item.entries, item.hardState, item.mark)
      states.append(next)
    }
    var durableCounts: Set<Int> = []
    for operation in operations {
      for skip in 0..<10 {
        for stop in 1...40 {
          let files = SimulatedFileSystem(seed: UInt64(stop))
          let (log, _) = try openLog(files)
          try log.write([entry(1, "old"), entry(2, "old")], hardState(1, 1, 1))
          files.fail(operation, skip: skip)
          var durable = 0
          do throws(LogError) {
            for item in work { try log.append(item.batch) }
            try log.sync()
            durable = work.count
          } catch {
            files.stop(atOperation: files.operationCount + stop)
            do throws(LogError) {
              durable = try log.reopen()
              durableCounts.insert(durable)
              for item in work[durable...] { try log.append(item.batch) }
              try log.sync()
              durable = work.count
            } catch {}
          }
          files.crash()
          let found = LogModel(try openLog(files).recovered)
          #expect(states[durable...].contains(found), "\(operation) \(skip) stop \(stop)")
        }
      }
    }
    #expect(durableCounts.contains(0) && durableCounts.count > 2, "\(durableCounts)")
  }

  private struct Work {
    var entries: [RecoveredEntry] = []
    var hardState: HardState?
    var mark: SnapshotMark?

    var batch: LogBatch { LogTests.batch(entries, hardState, mark) }
  }

  /// Batches that fill several segments, with the marks of two snapshots from a leader among them.
  private func reopenedWork() -> [Work] {
    let payload = String(repeating: "m", count: 1900)
    func entries(_ range: ClosedRange<UInt64>) -> [Work] {
      range.map { Work(entries: [entry($0, term: 2, payload)], hardState: hardState(2, 1, $0)) }
    }
    let first = Work(hardState: hardState(2, 1, 20), mark: mark(20, term: 2, replacesLog: true))
    let second = Work(hardState: hardState(2, 1, 23), mark: mark(23, term: 2, replacesLog: true))
    return [first] + entries(21...24) + [second] + entries(24...27)
  }

  @Test func aHangingSyncReturnsWhenTheDiskDoes() async throws {
    let files = SimulatedFileSystem(seed: 4)
    let (log, _) = try openLog(files)
    try log.append(batch([entry(1)]))
    files.hang(.syncData)
    let syncing = Task.detached { try log.sync() }
    while files.hangingCount == 0 { await Task.yield() }
    #expect(files.hangingCount == 1)
    files.resume()
    try await syncing.value
    files.crash()
    #expect(try openLog(files).recovered.entries == [entry(1)])
  }

  @Test func releasedSegmentsAreRecycledAndTheirOldFramesNeverRead() throws {
    let files = SimulatedFileSystem(seed: 5)
    let (log, _) = try openLog(files)
    var index: UInt64 = 0
    var sizes: Set<Int> = []
    for round in 1...30 {
      for _ in 1...8 {
        index += 1
        try log.write([entry(index, String(repeating: "r", count: 600))], hardState(1, 1, index))
      }
      try log.recordSnapshot(
        index: LogIndex(index),
        term: Term(1),
        confState: SharedBytes([1, 2, 3])
      )
      #expect(log.release(through: LogIndex(index - 1)) >= 0)
      try log.sync()
      log.release(through: LogIndex(index))
      #expect(log.segmentCount <= 2)
      try log.preparer.prepare()
      sizes.insert(files.usedBytes)
      let copy = files.copy()
      copy.crash()
      let (_, recovered) = try openLog(copy)
      #expect(recovered.entries.isEmpty && recovered.snapshot == mark(index), "round \(round)")
      #expect(recovered.hardState == hardState(1, 1, index), "round \(round)")
    }
    #expect(sizes.max() ?? 0 < 6 * (8 << 10), "files are used again")
  }

  /// A release keeps all segments with entries after the last durable snapshot mark, or after the
  /// index that the owner gives.
  @Test func releaseFreesNothingThatARestartNeeds() throws {
    let files = SimulatedFileSystem(seed: 6)
    let (log, _) = try openLog(files)
    for index in 1...UInt64(20) {
      try log.write([entry(index, String(repeating: "n", count: 1000))])
    }
    #expect(log.release(through: LogIndex(20)) == 0, "no mark")
    try log.recordSnapshot(index: LogIndex(10), term: Term(1), confState: SharedBytes())
    #expect(log.release(through: LogIndex(20)) == 0, "the mark is not durable")
    try log.sync()
    #expect(log.release(through: LogIndex(2)) == 0, "the owner wants them")
    #expect(log.release(through: LogIndex(20)) == 3)
    files.crash()
    #expect(try openLog(files).recovered.entries.map(\.index.rawValue) == Array(11...20))
  }
}
