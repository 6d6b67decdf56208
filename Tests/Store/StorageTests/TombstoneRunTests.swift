import MartletBase
import MartletStorage
import Testing

/// Runs of several batches, with keys from one byte to more than a batch.
final class TombstoneRunTests {
  private let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: 30_000, alignment: 1)
  private let loan = KeyLoan(from: Owner())
  private let run: TombstoneRun
  private var tombstones: [[UInt8]] = []

  private final class Owner {}

  init() {
    for index in memory.indices { memory[index] = UInt8(index % 251) }
    let first = ChangeRevision(main: 2, sub: 0)
    run = TombstoneRun(from: first, capacity: 1000, loan: loan, pin: Owner())
    for number in 0..<1000 {
      let length = number == 500 ? 20_000 : 1 + number % 200
      let key = UnsafeRawBufferPointer(rebasing: memory[number..<number + length])
      run.append(key: key)
      var tombstone = ByteWriter()
      tombstone.append(field: 1, content: key)
      tombstones.append(Array(tombstone.bytes))
    }
  }

  deinit { memory.deallocate() }

  @Test(arguments: [0..<1000, 7..<501, 500..<501, 999..<1000, 3..<3])
  func eachTombstoneIsVisitedOnce(offsets: Range<Int>) {
    var visited: [[UInt8]] = []
    let end = run.forEach(at: offsets) { revision, value in
      #expect(revision.sub == offsets.lowerBound + visited.count && value.tombstone)
      visited.append(Array(value.bytes))
      return true
    }
    #expect(end == .complete && visited == Array(tombstones[offsets]))
  }

  @Test func aVisitorStopsWithinABatch() {
    var count = 0
    let end = run.forEach(at: 0..<1000) { _, _ in
      count += 1
      return count < 300
    }
    #expect(end == .stopped && count == 300)
  }

  /// Readers that took the loan's lock for each tombstone delayed each other by minutes.
  @Test func onlyTheCopiedBatchOutlastsTheLoan() {
    var visited: [[UInt8]] = []
    let end = run.forEach(at: 0..<1000) { [self] _, value in
      loan.end()
      memory.initializeMemory(as: UInt8.self, repeating: 0)
      visited.append(Array(value.bytes))
      return true
    }
    #expect(end == .loanEnded && (100..<500).contains(visited.count))
    #expect(tombstones.starts(with: visited))
  }
}
