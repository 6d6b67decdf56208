import MartletBase
import MartletMVCC
import MartletReplica
import NIOCore
import Synchronization

/// The request loops of a member by number, for the threads that deliver answers to them. Thread-safe.
final class LoopTable: Sendable {
  private let loops = Mutex<[RequestLoop]>([])

  /// Called once, before any request comes in.
  func install(_ new: [RequestLoop]) {
    loops.withLock { $0 = new }
  }

  /// Forgets the loops, because the replica has stopped. Answers that still come are dropped.
  func removeAll() {
    loops.withLock { $0 = [] }
  }

  var all: [RequestLoop] { loops.withLock { $0 } }

  /// Runs `body` on the event loop with this number, unless the loops are forgotten.
  private func execute(on number: Int, _ body: @escaping @Sendable (RequestLoop) -> Void) {
    guard let loop = loops.withLock({ number < $0.count ? $0[number] : nil }) else { return }
    loop.eventLoop.execute { body(loop) }
  }

  /// Hands a block of answers to its event loop.
  func deliver(_ answers: ByteBlock, to number: Int) {
    execute(on: number) { $0.proposals.deliver(answers) }
  }

  /// Delivers a block of events to the watches of all loops.
  func deliver(_ events: EventBlock) {
    for loop in all { loop.watchFeed.post(events, to: loop) }
  }

  /// Tells the watches of all loops that events were left out, so that they read the store instead.
  func markGap() {
    for loop in all { loop.watchFeed.markGap(loop) }
  }

  /// Ends the watch streams of all event loops, because they do not end by themselves.
  func endWatches() {
    for loop in all { loop.eventLoop.execute { loop.watches?.endAll() } }
  }

  /// Tells the event loops about proposals that got no answer: `notDone` were not applied and never will be;
  /// of `unknown` it cannot be found out whether they were applied.
  func deliver(notDone: [ProposalBlockName], unknown: [ProposalBlockName]) {
    for name in unknown { execute(on: name.loop) { $0.proposals.unknown(through: name.sequence) } }
    for name in notDone { execute(on: name.loop) { $0.proposals.notDone(through: name.sequence) } }
  }

  /// Tells the event loops which rounds of reads may be served and which were lost.
  func deliver(ready: [UInt64], lost: [UInt64]) {
    for round in ready { execute(on: ReadContext.loop(of: round)) { $0.reads.ready(round) } }
    for round in lost { execute(on: ReadContext.loop(of: round)) { $0.reads.lost(round) } }
  }
}
