import MartletRaft

extension ReplicaMachine {
  /// Why the log cannot be written, for operators; nil when it can.
  package var diskFailure: String? {
    if logWrites.isDiskFull { return "no space left on device" }
    // A write that has failed stays in flight until a retry succeeds.
    guard let oldest = logWrites.oldestTick,
      tickCount - oldest > UInt64(configuration.raft.electionTimeoutTicks)
    else { return nil }
    return "a write to the log hangs or fails"
  }
}
