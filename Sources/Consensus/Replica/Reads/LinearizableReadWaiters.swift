import MartletInjection

/// How a linearizable read is named (`ReplicaMachine.requestRead`): by the event loop that asks, and the number of its
/// round of reads.
package enum ReadContext {
  /// How many low bits of a context name the event loop.
  private static let loopBits: UInt64 = 16

  /// The number that stands for no event loop: no member has as many.
  static let noLoop = 1 << loopBits - 1

  package static func make(round: UInt64, loop: Int) -> UInt64 { round << loopBits | UInt64(loop) }

  /// The event loop that asked for a round.
  package static func loop(of context: UInt64) -> Int { Int(context & (1 << loopBits - 1)) }
}

/// Callers that wait until everything acknowledged so far is applied here.
struct LinearizableReadWaiters {
  typealias Body = (_ isCurrent: Bool) -> Void

  /// By the contexts of their reads.
  private var bodies: [UInt64: Body] = [:]
  private var nextRound: UInt64 = 0

  /// How many callers may wait; more are refused.
  private static let waitersMax = 100_000

  mutating func add(_ machine: ReplicaMachine, awaitsApply: Bool, _ body: @escaping Body) {
    if machine.status.readsAreLocal || InjectedBug.staleRead.isOn { return body(true) }
    guard bodies.count < Self.waitersMax else { return body(false) }
    let context = ReadContext.make(round: nextRound, loop: ReadContext.noLoop)
    nextRound += 1
    bodies[context] = body
    machine.requestRead(context, awaitsApply: awaitsApply)
  }

  mutating func answer(ready: [UInt64], lost: [UInt64]) {
    guard !bodies.isEmpty else { return }
    for context in ready { bodies.removeValue(forKey: context)?(true) }
    for context in lost { bodies.removeValue(forKey: context)?(false) }
  }

  /// Calls all that wait back with false, because the member stops.
  mutating func endAll() {
    let ended = bodies
    bodies = [:]
    for body in ended.values { body(false) }
  }
}
