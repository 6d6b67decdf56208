import MartletBase
import MartletStorage

extension Store {
  /// A larger index is not traversed, so that the cost of a check does not grow with the store.
  private static let checkedKeysMax: Int = 128

  /// Describes a broken invariant; nil if there is none. It must not be called during a batch.
  package func findFault() -> String? {
    lock.lockForReading()
    defer { lock.unlock() }
    return findFaultUnderLock()
  }

  func findFaultUnderLock() -> String? {
    guard damage.error == nil else { return nil }
    let finished: Int64 = compactor.finished
    guard finished <= compacted, compacted <= current else {
      return "revision \(current) is compacted to \(compacted), with removals up to \(finished)"
    }
    if currentRevision.rawValue != current || compactedRevision.rawValue != compacted {
      return "readers do not see the revisions \(compacted) to \(current)"
    }
    guard index.liveCount == index.root.liveTotal, index.liveCount <= index.keyCount,
      index.liveSpace >= 0, index.liveDataBytes >= 0
    else {
      return "\(index.liveCount) of \(index.keyCount) keys are live, with \(index.liveSpace) bytes"
    }
    guard space.live.file == index.liveSpace else {
      return "the ledger has \(space.live.file) live bytes, and the index \(index.liveSpace)"
    }
    guard index.keyCount <= Self.checkedKeysMax else { return nil }
    return index.brokenInvariant() ?? findKeyFault() ?? prefixes?.findFault(in: index)
  }

  private func findKeyFault() -> String? {
    var fault: String?
    var liveSpace: Int = 0
    var dataBytes: Int = 0
    var historyBytes: Int = 0
    var liveMemory: Int = 0
    _ = index.forEachRecord(from: [], countMax: .max) { record in
      historyBytes += record.historyBytes
      if record.modMain > current { fault = "a key has changed after revision \(current)" }
      if !record.isLive || !record.hasLease, leases?.lease(of: record.key) != nil {
        fault = "a key without a lease is attached to one"
      }
      guard record.isLive else { return }
      if record.createMain > record.modMain { fault = "a key has changed before its creation" }
      liveSpace += record.space
      dataBytes += record.dataBytes
      liveMemory += Footprint.memory(ofKey: record.key.count)
    }
    if historyBytes != index.historyBytes || liveMemory != space.live.memory {
      fault = "the memory of the keys or of their histories is miscounted"
    }
    guard liveSpace != index.liveSpace || dataBytes != index.liveDataBytes else { return fault }
    return "the live pairs do not have \(index.liveDataBytes) bytes in \(index.liveSpace) of space"
  }
}
