import DequeModule
import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
import MartletRaft

/// Recognizes the entries that only the replica's own thread may apply, because they visit many keys or read from the disk.
///
/// All methods must be called during a batch of the store.
struct SlowEntries {
  private let store: Store
  private let leases: LeaseRegistry
  private let context: ApplyContext
  /// That of the replica, by which it knows the requests that it responds to.
  private let epoch: UInt64

  init(store: Store, leases: LeaseRegistry, context: ApplyContext, epoch: UInt64) {
    self.epoch = epoch
    self.store = store
    self.leases = leases
    self.context = context
  }

  // MARK: Many keys

  /// Whether an entry may visit so many keys that it must not be applied on a borrowed thread. That thread may be the one that
  /// sends the heartbeats.
  func mayTakeLong(_ request: InternalRequest, now: UInt64) -> Bool {
    store.allowsLongChanges && visitedKeysMax(request, now: now) >= store.stepsPerPause
  }

  private func visitedKeysMax(_ request: InternalRequest, now: UInt64) -> Int {
    switch request.operation {
    case .deleteRange:
      let view: Etcdserverpb.DeleteRangeRequest.View? = context.decode(request)
      return view.map { store.visitCount($0) } ?? 0
    case .txn:
      let view: Etcdserverpb.TxnRequest.View? = context.decode(request)
      return view.map { store.visitCount($0) } ?? 0
    case .leaseRevoke:
      let view: Etcdserverpb.LeaseRevokeRequest.View? = context.decode(request)
      // A lease that is being expired has no times.
      return view.flatMap { leases.times(of: LeaseID($0.id), now: now)?.keyCount } ?? .max
    // A new limit counts the keys of its prefix, and the first compaction of a range visits the range's keys.
    case .leaseMaintenance, .setLimit, .rangeCompaction:
      return .max
    // It copies the table, which may have thousands of records.
    case .changeCredentials:
      return .max
    default:
      return 0
    }
  }

  // MARK: Reads from the disk

  /// Whether applying the entry now may wait for the disk. An entry with `prev_kv`, a comparison of values or a range
  /// reads stored pairs, which may not be in memory.
  func readsFromDisk(_ request: InternalRequest) -> Bool {
    guard store.usesPageCache, let write = writeRequest(of: request) else { return false }
    return store.readsFromDisk(write, pairBytesMax: context.pairBytesMax(for: request))
  }

  /// Loads the pairs that the next batch of `committed` reads. The store's lock is released meanwhile, so that no event
  /// loop waits for the disk. Nothing must have been applied in the current batch.
  func loadPairs(for committed: Deque<Entry>) {
    store.endBatch()
    defer { store.beginBatch() }
    var entries = committed.prefix(ReplicaConfiguration.applyBatchMax).makeIterator()
    store.loadPairs {
      while let entry = entries.next() {
        // `committed` keeps the bytes in place.
        guard let request = InternalRequest(of: entry, epoch: epoch),
          let write = writeRequest(of: request)
        else { continue }
        return (write, context.pairBytesMax(for: request))
      }
      return nil
    }
  }

  /// The result is valid until another request is decoded.
  private func writeRequest(of request: InternalRequest) -> WriteRequest? {
    switch request.operation {
    case .put where Self.hasOptions(put: request.request):
      return context.decode(request).map(WriteRequest.put)
    case .deleteRange: return context.decode(request).map(WriteRequest.deleteRange)
    case .txn: return context.decode(request).map(WriteRequest.txn)
    default: return nil
    }
  }

  /// The fields of a put after this one all concern the previous pair.
  private static let putLeaseField = 3

  /// Avoids the store's checks for a plain put.
  private static func hasOptions(put: UnsafeRawBufferPointer) -> Bool {
    var scanner = WireScanner(put)
    while let field = try? scanner.next() {
      if field.number > putLeaseField { return true }
    }
    return false
  }
}
