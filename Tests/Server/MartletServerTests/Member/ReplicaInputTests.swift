import MartletBase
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
  private final class Said: Sendable {
    private let words = Mutex<[String]>([])

    var all: [String] { words.withLock { $0 } }

    func note(_ word: String) { words.withLock { $0.append(word) } }
  }

  @Test("whoever waits for an answer gets one, and none is taken for done")
  func refused() {
    let said = Said()
    let callbacks = ReplicaThread.Callbacks(
      answers: { _, _ in said.note("an answer") },
      events: { _ in said.note("events") },
      installed: { said.note("installed") },
      reads: { said.note("reads \($0) \($1)") },
      proposals: { said.note("proposals \($0.map(\.sequence)) \($1.map(\.sequence))") },
      messages: { _ in said.note("messages") },
      tookMessages: { _ in said.note("took") },
      members: { _ in said.note("members") },
      noted: { _ in said.note("noted") },
      fatal: FailureLatch()
    )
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
        .transferLeadership(nil, patienceNanoseconds: 1) { said.note("transfer \($0)") },
        "transfer failed"
      ),
      (.flushAll { said.note("flush \((try? $0.get()) != nil)") }, "flush false"),
      (.finish { said.note("finish \((try? $0.get()) != nil)") }, "finish false"),
      (.call(ReplicaCall.position().responding { said.note("call \($0 != nil)") }), "call false"),
    ]
    for (input, _) in inputs { input.refuse(callbacks) }
    #expect(said.all == inputs.map(\.1))
  }
}
