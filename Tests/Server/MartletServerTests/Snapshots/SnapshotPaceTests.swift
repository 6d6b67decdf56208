import MartletServices
import MartletThreads
import Testing

@Suite struct SnapshotPaceTests {
  private var pace: SnapshotPace = SnapshotPace()
  private var now: MonotonicTime = MonotonicTime(nanoseconds: 0)

  /// How many of the next `count` blobs are long.
  private mutating func longBlobs(
    of count: Int,
    every interval: Duration,
    hasSpareMemory: Bool = true
  ) -> Int {
    (0..<count).count { _ in
      now = now.advanced(by: interval)
      return pace.nextBlobBytes(at: now, hasSpareMemory: hasSpareMemory)
        > SnapshotPace.shortBlobBytes
    }
  }

  @Test mutating func onlyAClientThatKeepsUpGetsLongBlobs() {
    let counts: [Int] = [
      longBlobs(of: 100, every: .milliseconds(1)),
      longBlobs(of: 100, every: .seconds(1)),
      longBlobs(of: 10, every: .milliseconds(1)),
    ]
    #expect(counts == [36, 0, 0])
  }

  @Test mutating func longBlobsNeedSpareMemory() {
    let counts: [Int] = [
      longBlobs(of: 100, every: .milliseconds(1)),
      longBlobs(of: 100, every: .milliseconds(1), hasSpareMemory: false),
    ]
    #expect(counts == [36, 0])
  }
}
