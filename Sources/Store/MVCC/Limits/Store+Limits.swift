import MartletBase
import MartletProto
import Synchronization

/// The applied limits, for other threads. Thread-safe.
package final class PublishedLimits: Sendable {
  private let current: Mutex<LimitTable>
  private let changes = Atomic<Int>(0)

  init(_ table: LimitTable) {
    current = Mutex(table)
  }

  package var table: LimitTable { current.withLock { $0 } }

  /// Grows after each change of `table`.
  @inline(__always)
  package var version: Int { changes.load(ordering: .acquiring) }

  func replace(with table: LimitTable) {
    current.withLock { $0 = table }
    changes.add(1, ordering: .releasing)
  }
}

// The limits of prefixes.
extension Store {
  /// The use of a prefix that has a limit. Apply thread, inside a batch.
  package func appliedUse(of prefix: [UInt8]) -> PrefixAmount? { prefixes?.use(of: prefix)?.used }

  /// Describes the limit that has just caused `StoreError.limitExceeded`, and counts the rejection. Apply thread, inside
  /// a batch.
  package func reportExceededLimit() -> String? { prefixes?.reportViolation() }

  /// All prefixes that have a limit, in order. The sums may include a part of a long change. Any thread that does not hold the
  /// lock.
  package func prefixUses() -> [PrefixUse] {
    lock.lockForReading()
    defer { lock.unlock() }
    return (prefixes?.uses ?? []).map { use in
      var use: PrefixUse = use
      let range = RangeLedgers.Range(key: use.limit.name, end: RangeEnd.ofPrefix(use.limit.name))
      if use.limit.bytes > 0, let ledger = space.ranges?[range] {
        use.historyBytes = stored(ledger.history).file
      }
      return use
    }
  }

  func checkLimits(
    _ put: Etcdserverpb.PutRequest.View,
    _ ledger: PrefixLedger
  ) throws(StoreError) {
    ledger.beginCheck()
    expect(put, ledger)
    guard ledger.fits() else { throw .limitExceeded }
  }

  /// Checks the combined effect of the branches taken. A key that the txn puts counts even if it deletes it afterwards.
  func checkLimits(
    _ txn: Etcdserverpb.TxnRequest.View,
    _ ledger: PrefixLedger
  ) throws(StoreError) {
    ledger.beginCheck()
    var step = 0
    forEachWrite(of: txn, &step, put: { expect($0, ledger) }, delete: { _ in })
    if ledger.fits() { return }
    // Only now is it worth visiting the keys that the txn deletes.
    var keys: [UnsafeRawBufferPointer] = []
    var spans: [KeySpan] = []
    step = 0
    forEachWrite(of: txn, &step, put: { keys.append($0.key) }, delete: { spans.append($0) })
    expectDeletes(of: spans, except: keys, ledger)
    guard ledger.fits() else { throw .limitExceeded }
  }

  private func expect(_ put: Etcdserverpb.PutRequest.View, _ ledger: PrefixLedger) {
    let position = ledger.longestPrefix(of: put.key)
    // A put that keeps the value needs an existing key, so it changes neither sum.
    guard position >= 0, !put.ignoreValue else { return }
    let new = PrefixAmount(bytes: put.key.count + put.value.count, keys: 1)
    ledger.expect(new - (index.find(put.key)?.amount ?? PrefixAmount()), at: position)
  }

  /// Subtracts each live key of the spans once, although they may overlap.
  private func expectDeletes(
    of spans: [KeySpan],
    except putKeys: [UnsafeRawBufferPointer],
    _ ledger: PrefixLedger
  ) {
    var kept = putKeys.sorted { compareKeys($0, $1) < 0 }[...]
    var last: UnsafeRawBufferPointer?
    for span in spans.sorted(by: { compareKeys($0.key, $1.key) < 0 }) {
      let resume = last.flatMap { compareKeys($0, span.key) >= 0 ? $0 : nil }
      index.scan(span, at: .max, after: resume) { record, _ in
        noteSteps(1)
        last = record.key
        while let next = kept.first, compareKeys(next, record.key) < 0 { kept.removeFirst() }
        if let next = kept.first, compareKeys(next, record.key) == 0 { return true }
        ledger.expect(PrefixAmount() - record.amount, at: ledger.longestPrefix(of: record.key))
        return true
      }
    }
  }

  private func forEachWrite(
    of txn: Etcdserverpb.TxnRequest.View,
    _ step: inout Int,
    put: (Etcdserverpb.PutRequest.View) -> Void,
    delete: (KeySpan) -> Void
  ) {
    let branch = applyReader.txnPath[step] ? txn.success : txn.failure
    step += 1
    for operation in branch {
      switch operation.request {
      case .requestPut(let request): put(request)
      case .requestDeleteRange(let request):
        delete(KeySpan(key: request.key, rangeEnd: request.rangeEnd))
      case .requestTxn(let nested): forEachWrite(of: nested, &step, put: put, delete: delete)
      case .requestRange, nil: continue
      }
    }
  }
}
