import MartletBase
import MartletRaft

extension ReplicaMachine {
  /// Traps if the caller is a closure that a turn has called, such as `whileApplying`.
  @inline(__always)
  func checkBetweenTurns() {
    precondition(!isInTurn, "the replica was re-entered during a turn")
  }

  /// Describes indexes that are out of order after a turn; nil if there are none. Debug builds and the simulator check it.
  package func findFault() -> String? {
    guard !isBroken else { return nil }
    let ascending: [(name: String, index: LogIndex)] = [
      ("stored", retention.stored), ("sealed", flushes.sealed.index), ("applied", applied.index),
      ("committed", raft.commit), ("last", raft.lastIndex),
    ]
    for (low, high) in zip(ascending, ascending.dropFirst()) where low.index > high.index {
      return "the \(low.name) index \(low.index) exceeds the \(high.name) index \(high.index)"
    }
    guard let next = committed.entries.first, next.index != applied.index + 1 else { return nil }
    return "entry \(next.index) is to be applied after \(applied.index)"
  }
}
