package import MartletBase
package import MartletProto
import Synchronization

/// The response to a call, written piece by piece, so that the whole of a long one is never in
/// memory and its beginning is on its way while the rest is being made. All of it is at one
/// revision.
///
/// Holds its revision until it is written or released, which delays compaction until
/// `Store.revokePins` is called. `Sendable` because it is handed over between an event loop and the
/// reader pool; only one thread may use it at a time.
package final class ResponsePieces: @unchecked Sendable {
  private var parts: [ResponseParts.Part]
  private var position = 0
  private var bytePieces = PairPieces()
  /// The length of the whole response in bytes.
  package let length: Int

  private static let unsplitBytesMax: Int = 1024

  init(_ response: ResponseParts) {
    parts = response.parts
    length = response.length
  }

  /// Whether a revision that is still to be read was taken away, so that `next` is going to throw `.compacted`.
  package var isRevoked: Bool {
    parts[position...].contains { part in
      switch part {
      case .bytes: false
      case .pairs(let range): range.isRevoked
      }
    }
  }

  /// Appends about `bytesMax` further bytes of the response, and returns whether more follow. A piece
  /// may end within a value. Throws `.corrupt`, or as `PinnedRevision.withContext` does, with the response unfinished.
  package func next(
    bytesMax: Int,
    reader: StoreReader,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    let end = reply.count + bytesMax
    while position < parts.count {
      switch parts[position] {
      case .bytes(let bytes):
        // The heads of messages and their last fields are not worth a piece of their own.
        let end: Int = bytes.count <= Self.unsplitBytesMax ? .max : end
        guard bytes.withUnsafeBytes({ bytePieces.append($0, until: end, into: &reply) }) else {
          return true
        }
      case .pairs(let range):
        let isWritten = try range.withContext(reader) { context throws(StoreError) in
          try range.appendPairs(context, until: end, into: &reply)
        }
        guard isWritten else { return true }
        range.close()
      }
      position += 1
    }
    return false
  }
}

/// The response to a range whose pairs are being measured: of millions of keys that takes a while, so it
/// is done in steps. Holds its revision as `ResponsePieces` does. One thread at a time.
package final class RangeDraft {
  private let range: PinnedRange
  private var response = ResponseParts()

  /// Throws `.compacted` or `.futureRevision`.
  package init(
    _ request: Etcdserverpb.RangeRequest.View,
    header: ResponseHeader,
    store: Store
  ) throws(StoreError) {
    store.statistics.rangeCounter.add(1, ordering: .relaxed)
    range = try PinnedRange(request, store: store)
    response.append { [range] in header.write(revision: Revision(range.revision), into: &$0) }
  }

  /// Whether a snapshot was installed since the last step began.
  package var isInterrupted: Bool { range.isInterrupted }

  /// Measures about `keysMax` further keys. Returns the response after the last ones, nil before.
  /// Throws as `ResponsePieces.next` does.
  package func measure(keysMax: Int, reader: StoreReader) throws(StoreError) -> ResponsePieces? {
    let isMeasured = try range.withContext(reader) { context throws(StoreError) in
      try response.append(range, context, keysMax: keysMax)
    }
    return isMeasured ? ResponsePieces(response) : nil
  }
}

/// The parts of a response: bytes that are already encoded, and pairs still to be read.
struct ResponseParts {
  enum Part {
    case bytes([UInt8])
    /// Measured, and nothing of it read.
    case pairs(PinnedRange)
  }

  private(set) var parts: [Part] = []
  /// The length of all parts in bytes.
  private(set) var length = 0

  /// Appends the bytes that `body` writes.
  mutating func append(_ body: (inout ByteWriter) -> Void) {
    var writer = ByteWriter(capacity: 64)
    body(&writer)
    append(writer.bytes)
  }

  mutating func append(_ bytes: UnsafeRawBufferPointer) {
    guard !bytes.isEmpty else { return }
    parts.append(.bytes([UInt8](bytes)))
    length += bytes.count
  }

  /// Appends the pairs of a range that was measured to have `byteCount` bytes.
  mutating func append(_ range: PinnedRange, byteCount: Int) {
    parts.append(.pairs(range))
    length += byteCount
  }

  /// Appends the parts of a nested message as field `field`.
  mutating func append(field: Int, content: ResponseParts) {
    append { $0.append(field: field, lengthOfContent: content.length) }
    parts += content.parts
    length += content.length
  }

  /// Appends what follows the header of a RangeResponse.
  /// Returns false when there are more than `keysMax` keys to be measured first, for the next time.
  @discardableResult
  mutating func append(
    _ range: PinnedRange,
    _ context: ReadContext,
    keysMax: Int = .max
  ) throws(StoreError) -> Bool {
    guard !range.countOnly else {
      let total = range.total(context)
      append { $0.append(field: 4, varint: Int64(total)) }
      return true
    }
    guard let extent = try range.measure(context, keysMax: keysMax) else { return false }
    append(range, byteCount: extent.bytes)
    append { extent.appendCount(into: &$0) }
    return true
  }
}

extension Store {
  /// The response to a range, once its pairs are found and measured; none is read but those that have
  /// to be sorted or filtered. Throws `.compacted`, `.futureRevision` or `.corrupt`. Any thread, with a
  /// reader of its own.
  package func pieces(
    of request: Etcdserverpb.RangeRequest.View,
    header: ResponseHeader,
    reader: StoreReader
  ) throws(StoreError) -> ResponsePieces {
    let draft = try RangeDraft(request, header: header, store: self)
    while true {
      if let pieces = try draft.measure(keysMax: .max, reader: reader) { return pieces }
    }
  }

  /// The response to a txn that writes nothing, once the pairs of its ranges are found and measured.
  package func pieces(
    of request: Etcdserverpb.TxnRequest.View,
    header: ResponseHeader,
    reader: StoreReader
  ) throws(StoreError) -> ResponsePieces {
    precondition(Self.isReadOnly(request), "the txn is not read-only")
    return try repeatingAfterInstall { generation throws(StoreError) in
      try withOneContext(reader) { context throws(StoreError) in
        try context.evaluate(request)
        var step = 0
        try context.checkRanges(request, &step)
        var response = ResponseParts()
        response.append { header.write(revision: Revision(context.revision), into: &$0) }
        step = 0
        try context.appendParts(of: request, &step, generation, to: &response)
        return ResponsePieces(response)
      }
    }
  }
}

extension ReadContext {
  /// Appends what `appendReadOnlyTxn` writes. The context's pin holds all history until each range has its own.
  fileprivate func appendParts(
    of request: Etcdserverpb.TxnRequest.View,
    _ step: inout Int,
    _ generation: Int,
    to response: inout ResponseParts
  ) throws(StoreError) {
    let succeeded = reader.txnPath[step]
    step += 1
    response.append { $0.append(field: 2, varint: UInt64(succeeded ? 1 : 0)) }
    for operation in succeeded ? request.success : request.failure {
      var answer = ResponseParts()
      var outcome = ResponseParts()
      switch operation.request {
      case .requestRange(let request):
        store.statistics.rangeCounter.add(1, ordering: .relaxed)
        let wanted = request.revision <= 0 ? revision : request.revision
        let pin = RevisionPin(wanted, in: store.pins, under: self.pin)
        let range = PinnedRange(
          request,
          PinnedRevision(wanted, current: revision, of: store, generation: generation, pin: pin)
        )
        answer.append { ResponseHeader.writeNested(revision: revision, into: &$0) }
        try answer.append(range, self)
        range.forgetOrder()
        outcome.append(field: 1, content: answer)
      case .requestTxn(let nested):
        answer.append { $0.append(field: 1, lengthOfContent: 0) }
        try appendParts(of: nested, &step, generation, to: &answer)
        outcome.append(field: 4, content: answer)
      case .requestPut, .requestDeleteRange, nil: continue
      }
      response.append(field: 3, content: outcome)
    }
  }
}
