import MartletBase
import MartletMVCC
import MartletReplica
import MartletServer
import MartletTestSupport
import MartletThreads
import Synchronization
import Testing

/// What a stopped replica answers to those who still call it.
@Suite(.tags(.threads))
struct ReplicaInputTests {
  /// Collects all answers as text.
  private final class Said: ReplicaResults {
    private let words = Mutex<[String]>([])

    var all: [String] { words.withLock { $0 } }

    func note(_ word: String) { words.withLock { $0.append(word) } }

    func deliver(_ events: EventBlock) { note("events") }
    func markGap() { note("a gap") }
    func deliver(ready: [UInt64], lost: [UInt64]) { note("reads \(ready) \(lost)") }
    func deliver(_ answers: ByteBlock, to loop: Int) { note("an answer") }

    func deliver(notDone: [ProposalBlockName], unknown: [ProposalBlockName]) {
      note("proposals \(notDone.map(\.sequence)) \(unknown.map(\.sequence))")
    }
  }

  @Test("whoever waits for an answer gets one, and none is taken for done")
  func refused() {
    let said = Said()
    let block = ByteBlock(adopting: .allocate(byteCount: 1, alignment: 1), count: 0)
    let inputs: [(ReplicaThread.Input, String)] = [
      (.proposals(block, ProposalBlockName(loop: 0, sequence: 7)), "proposals [7] []"),
      (.membership(block, ProposalBlockName(loop: 0, sequence: 9)), "proposals [9] []"),
      (.read(context: 8), "reads [] [8]"),
      (
        .promotion(MemberID(1)) { said.note("promotion \($0 == .serverStopped)") }, "promotion true"
      ),
      (.whenUpToDate { said.note("current \($0)") }, "current false"),
      (
        .transferLeadership(.portUnreachable, patienceNanoseconds: 1) {
          said.note("transfer \($0)")
        },
        "transfer refused"
      ),
      (.flushAll { said.note("flush \((try? $0.get()) != nil)") }, "flush false"),
      (.finish { said.note("finish \((try? $0.get()) != nil)") }, "finish false"),
      (.call(ReplicaCall.position().responding { said.note("call \($0 != nil)") }), "call false"),
    ]
    for (input, _) in inputs { input.refuse(said) }
    #expect(said.all == inputs.map(\.1))
  }
}
