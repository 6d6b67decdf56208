import MartletBase
import MartletReplica
import Testing

struct UploadFenceTests {
  private func position(_ index: Int, term: Int) -> StreamPosition {
    StreamPosition(
      index: LogIndex(UInt64(index)),
      term: Term(UInt64(term)),
      revision: Revision(1),
      time: .unknown,
      hash: 0
    )
  }

  /// Every leader, present or former, keeps trying to send objects that end at any committed entry.
  @Test(arguments: 0..<20 as Range<UInt64>)
  func noNameIsSentTwiceAndNoLeaderReachesIntoItsSuccessorsChain(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    var log = [position(1, term: 1)]
    var fences = [UploadFence()]
    var sent: [(end: LogIndex, leader: Int)] = []
    for _ in 0..<500 {
      if Int.random(in: 0..<40, using: &random) == 0 {
        fences.append(UploadFence())
        log.append(position(log.count + 1, term: fences.count))
      }
      if Bool.random(using: &random) { log.append(position(log.count + 1, term: fences.count)) }
      let leader = max(fences.count - Int.random(in: 0..<3, using: &random), 1)
      let end = log[max(log.count - Int.random(in: 1..<5, using: &random), 0)]
      guard fences[leader - 1].verdict(on: end, term: Term(UInt64(leader))) == .permitted else {
        continue
      }
      fences[leader - 1].exclude(through: end.index)
      sent.append((end.index, leader))
    }
    let leaders = sent.sorted { $0.end < $1.end }.map(\.leader)
    #expect(Set(leaders).count > 1)
    #expect(Set(sent.map(\.end)).count == sent.count)
    #expect(leaders == leaders.sorted())
  }

  @Test func aRetryNeedsALaterEntry() {
    var fence = UploadFence()
    #expect(fence.verdict(on: position(9, term: 1), term: Term(2)) == .tooEarly)
    fence.exclude(through: LogIndex(10))
    #expect(fence.verdict(on: position(10, term: 2), term: Term(2)) == .tooEarly)
    #expect(fence.verdict(on: position(11, term: 2), term: Term(2)) == .permitted)
    #expect(fence.verdict(on: position(12, term: 3), term: Term(2)) == .deposed)
  }
}
