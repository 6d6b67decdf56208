import MartletBase
package import MartletLog
package import MartletRaft

/// A member's log, and the work that is not durable in it yet. The owner calls `append` and `sync` alternately, on a
/// thread or in virtual time. More work may be added in between.
///
/// After an error, `reopen` has to succeed before anything else is appended.
package struct LogQueue<Files: FileSystem> {
  package let log: SegmentedLog<Files>
  /// The writes that are not durable yet, in order. The first `appendedCount` of them have been appended.
  private var writes: [ReplicaOutput.Write] = []
  private var appendedCount = 0
  /// The newest mark that has not been appended, and the one that the next sync makes durable.
  private var mark: LogMark?
  private var appendedMark: LogMark?

  package init(_ log: SegmentedLog<Files>) {
    self.log = log
  }

  /// Whether everything is durable.
  package var isEmpty: Bool { writes.isEmpty && mark == nil && appendedMark == nil }

  /// Whether `append` has something to do.
  package var hasWork: Bool { appendedCount < writes.count || mark != nil }

  /// The bytes of the writes that the next sync makes durable.
  package var appendedBytes: Int {
    writes[..<appendedCount].reduce(0) { $0 + $1.batch.byteCount }
  }

  /// The last write that the next sync makes durable.
  private var appendedSequence: UInt64? {
    appendedCount > 0 ? writes[appendedCount - 1].sequence : nil
  }

  /// Describes a broken invariant; nil if there is none.
  package func findFault() -> String? {
    if appendedCount > writes.count {
      return "\(appendedCount) of \(writes.count) writes are appended"
    }
    let count: Int = writes.count
    return count < 2 || writes[count - 2].sequence < writes[count - 1].sequence
      ? nil : "the log's writes are out of order"
  }

  package mutating func add(_ work: LogWork) {
    switch work {
    case .write(let write): writes.append(write)
    case .release(let new): mark = new
    }
  }

  /// Appends the waiting work. `sync` has to follow.
  package mutating func append() throws(LogError) {
    while appendedCount < writes.count {
      try log.append(writes[appendedCount].batch)
      appendedCount += 1
    }
    // The mark comes last, so that it cannot overtake what had to be written before it.
    guard let mark else { return }
    let snapshot = mark.snapshotMark
    try log.recordSnapshot(
      index: snapshot.index,
      term: snapshot.term,
      confState: snapshot.confState
    )
    appendedMark = mark
    self.mark = nil
  }

  /// Makes the appended work durable. Returns the sequence of the last such write; nil when there was none.
  package mutating func sync() throws(LogError) -> UInt64? {
    assert(findFault() == nil, findFault() ?? "")
    try log.sync()
    let last = appendedSequence
    writes.removeFirst(appendedCount)
    appendedCount = 0
    if let mark = appendedMark { log.release(through: mark.index) }
    appendedMark = nil
    return last
  }

  /// Makes the log usable again, and drops the writes that it already holds. Returns the sequence of the last one;
  /// nil when there is none. May be called again when it throws.
  package mutating func reopen() throws(LogError) -> UInt64? {
    // The log counts a mark too, which comes last. Recording that twice does no harm.
    let durable = min(try log.reopen(), writes.count)
    appendedCount = 0
    mark = mark ?? appendedMark
    appendedMark = nil
    guard durable > 0 else { return nil }
    defer { writes.removeFirst(durable) }
    return writes[durable - 1].sequence
  }
}

/// A replica's request to its log.
package enum LogWork: Sendable {
  case write(ReplicaOutput.Write)
  /// The store durably holds everything up to the mark, so the log may forget it.
  case release(LogMark)
}
