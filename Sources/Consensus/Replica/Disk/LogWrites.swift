import MartletBase
import MartletLog
import MartletRaft

/// The log writes that are in flight, and what waits for them.
struct LogWrites {
  /// The Readys whose writes are in flight, in order.
  private var inFlight: [(sequence: UInt64, tick: UInt64, bytes: Int)] = []
  /// The size of these writes.
  private(set) var byteCount: Int = 0
  /// The sequence of the newest Ready, which may have had no write.
  private var lastSequence: UInt64 = 0
  /// Goes to the log with the next write. A new commit index alone is not worth a write.
  private var unwrittenHardState: HardState?
  /// Messages that may be sent once the writes up to their Ready are durable.
  private var delayed: [(sequence: UInt64, message: RaftMessage)] = []
  private(set) var pace: DiskPace
  /// Whether the log cannot be written because the disk is full.
  var isDiskFull = false
  /// Whether the last attempt to write has failed, for any reason.
  var hasFailed: Bool = false

  init(electionTimeoutTicks: Int) {
    pace = DiskPace(electionTimeoutTicks: electionTimeoutTicks)
  }

  var isEmpty: Bool { inFlight.isEmpty }

  /// Whether the disk hangs or fails. A write that has failed stays in flight until a retry succeeds.
  func isHung(tick: UInt64) -> Bool {
    inFlight.first.map { pace.isHung(writingSince: $0.tick, tick: tick) } ?? false
  }

  /// Takes the next Ready, and returns its write if it needs one. `makeBatch` encodes its snapshot and entries.
  mutating func add(_ ready: Ready, tick: UInt64, makeBatch: () -> LogBatch) -> ReplicaOutput.Write?
  {
    lastSequence = ready.sequence
    if let hardState = ready.hardState { unwrittenHardState = hardState }
    for message in ready.messagesAfterPersist { delayed.append((ready.sequence, message)) }
    guard ready.hasWrite, ready.mustSync || !ready.entriesToAppend.isEmpty else { return nil }
    let batch = makeBatch()
    if let hardState = unwrittenHardState.take() { batch.append(hardState: hardState) }
    inFlight.append((ready.sequence, tick, batch.byteCount))
    byteCount += batch.byteCount
    return ReplicaOutput.Write(batch: batch, mustSync: ready.mustSync, sequence: ready.sequence)
  }

  /// Ends the writes up to `sequence`. Returns the newest Ready that no longer waits for a write.
  mutating func complete(through sequence: UInt64, tick: UInt64) -> UInt64 {
    if let oldest = inFlight.first, oldest.sequence <= sequence {
      pace.noteCompletion(since: oldest.tick, tick: tick)
    }
    for write in inFlight where write.sequence <= sequence { byteCount -= write.bytes }
    inFlight.removeAll { $0.sequence <= sequence }
    return inFlight.first.map { $0.sequence - 1 } ?? lastSequence
  }

  /// Appends the delayed messages whose writes are durable.
  mutating func releaseMessages(into messages: inout [RaftMessage]) {
    guard !delayed.isEmpty else { return }
    let oldestWrite = inFlight.first?.sequence ?? .max
    for item in delayed where item.sequence < oldestWrite { messages.append(item.message) }
    delayed.removeAll { $0.sequence < oldestWrite }
  }

  /// Describes a broken invariant; nil if there is none.
  @inline(__always)
  func findFault() -> String? {
    if let newest = inFlight.last, newest.sequence > lastSequence {
      return "write \(newest.sequence) belongs to no Ready"
    }
    guard let waiting = delayed.first, waiting.sequence < inFlight.first?.sequence ?? .max else {
      return nil
    }
    return "a message waits for write \(waiting.sequence), which is durable"
  }
}
