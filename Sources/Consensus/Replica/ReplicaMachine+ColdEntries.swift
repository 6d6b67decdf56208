import MartletBase
import MartletMVCC
import MartletProto
import MartletRaft

// An entry with `prev_kv`, a compare of values or a range reads stored pairs. If they are not in memory, the replica's own thread
// loads them before it takes the store's lock, so that no event loop waits for the disk.
extension ReplicaMachine {
  /// Whether applying the entry now may wait for the disk. The caller has begun a batch.
  func readsFromDisk(_ entry: Entry) -> Bool {
    guard store.usesPageCache, case .normal(let bytes) = entry.payload else { return false }
    return bytes.withUnsafeBytes { bytes in
      guard let request = writeRequest(in: bytes) else { return false }
      return store.readsFromDisk(request, pairBytesMax: ReplicaConfiguration.replyPairBytesMax)
    }
  }

  /// Loads the pairs that the next committed entries read. The caller has begun a batch and applied nothing in it; readers are
  /// admitted meanwhile.
  func loadPairs() {
    store.endBatch()
    defer { store.beginBatch() }
    var entries = committed.entries.prefix(ReplicaConfiguration.applyBatchMax).makeIterator()
    store.loadPairs(pairBytesMax: ReplicaConfiguration.replyPairBytesMax) {
      while let entry = entries.next() {
        guard case .normal(let bytes) = entry.payload else { continue }
        // `committed` keeps the bytes in place.
        if let request = bytes.withUnsafeBytes(writeRequest) { return request }
      }
      return nil
    }
  }

  /// The result is valid until the next request is decoded.
  private func writeRequest(in bytes: UnsafeRawBufferPointer) -> WriteRequest? {
    let request = InternalRequest(bytes, epoch: configuration.epoch)
    switch request.operation {
    case .put where Self.hasOptions(put: request.request):
      return decoded(request).map(WriteRequest.put)
    case .deleteRange: return decoded(request).map(WriteRequest.deleteRange)
    case .txn: return decoded(request).map(WriteRequest.txn)
    default: return nil
    }
  }

  /// The fields of a put after this one all concern the previous pair.
  private static let putLeaseField = 3

  /// Spares a plain put a second decoding.
  private static func hasOptions(put: UnsafeRawBufferPointer) -> Bool {
    var scanner = WireScanner(put)
    while let field = try? scanner.next() {
      if field.number > putLeaseField { return true }
    }
    return false
  }
}
