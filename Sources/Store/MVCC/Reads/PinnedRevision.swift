import MartletBase
import Synchronization

/// A revision that is read in several steps between which others write.
///
/// Pins it from its creation to `close`, which holds compaction up until the pin is revoked. One thread at a time.
final class PinnedRevision {
  let store: Store
  /// The store's revision when the reading began: what a response's header names.
  let current: Int64
  /// The revision read at.
  let wanted: Int64
  /// See `ReadContext.laterChangeCount`.
  private let laterChangeCount: UInt32
  private var pin: RevisionPin?
  /// The store's when what was read so far was read.
  private var generation: Int
  /// The keys that are read, in the form of a request.
  private var keys: (key: [UInt8], rangeEnd: [UInt8])?

  /// `pin` must hold `wanted`, which was there when the store had `generation`.
  init(
    _ wanted: Int64,
    laterChangeCount: UInt32 = 0,
    current: Int64,
    of store: Store,
    generation: Int,
    pin: RevisionPin
  ) {
    self.laterChangeCount = laterChangeCount
    self.store = store
    self.current = current
    self.wanted = wanted
    self.generation = generation
    self.pin = pin
  }

  /// See `RevisionPin.narrow`. No other read may share the pin.
  func narrow(to key: [UInt8], _ rangeEnd: [UInt8]) {
    keys = (key, rangeEnd)
    pin?.narrow(to: key, rangeEnd)
  }

  /// Releases the revision. Nothing can be read afterwards.
  func close() {
    pin = nil
  }

  /// Whether a compaction has stopped waiting for this read.
  var isRevoked: Bool { pin?.isRevoked ?? false }

  /// Whether a snapshot was installed since the last step began.
  var isInterrupted: Bool { !store.isUnchanged(since: generation) }

  /// Runs `body` with a context for reading. Throws `.compacted` when the pin was revoked, or when a snapshot was installed
  /// that does not know the revision any more. Throws `.unreadable` when one was installed while `body` ran, half of whose work is done.
  func withContext<Result>(
    _ reader: StoreReader,
    _ body: (ReadContext) throws(StoreError) -> Result
  ) throws(StoreError) -> Result {
    guard let pin else { preconditionFailure("a revision was read after its pin was released") }
    guard pin.beginUse() else { throw .compacted }
    defer { pin.endUse() }
    try followInstall()
    reader.begin()
    defer { reader.end() }
    let result = try store.validated(since: generation) { () throws(StoreError) in
      try body(
        ReadContext(
          store: store,
          reader: reader,
          revision: current,
          compacted: 0,
          isApply: false,
          laterChangeCount: laterChangeCount
        )
      )
    }
    guard let result else { throw .unreadable }
    return result
  }

  private func followInstall() throws(StoreError) {
    guard isInterrupted else { return }
    store.lock.lockForReading()
    defer { store.lock.unlock() }
    guard wanted >= store.compacted, wanted >= oldestRevisionOfKeys else { throw .compacted }
    generation = store.generation
  }

  private var oldestRevisionOfKeys: Int64 {
    guard let (key, rangeEnd) = keys else { return store.rangeCompactions.oldestRevision(of: .all) }
    return key.withUnsafeBytes { key in
      rangeEnd.withUnsafeBytes { end in
        store.rangeCompactions.oldestRevision(of: KeySpan(key: key, rangeEnd: end))
      }
    }
  }
}

/// Writes a pair in pieces, which end where a piece is full.
struct PairPieces {
  /// Bytes written already of the pair at hand.
  private var begunBytes = 0

  /// Whether nothing of the next pair is written.
  var isAtBeginning: Bool { begunBytes == 0 }

  /// Appends what is left of a pair until `reply` has `end` bytes. Returns whether all of it is
  /// written.
  mutating func append(
    _ pair: UnsafeRawBufferPointer,
    until end: Int,
    into reply: inout ByteWriter
  ) -> Bool {
    // At least one byte, so that a pair that was begun is known as such.
    let room = max(end - reply.count, 1)
    guard pair.count - begunBytes > room else {
      reply.append(UnsafeRawBufferPointer(rebasing: pair[begunBytes...]))
      begunBytes = 0
      return true
    }
    reply.append(UnsafeRawBufferPointer(rebasing: pair[begunBytes..<begunBytes + room]))
    begunBytes += room
    return false
  }
}
