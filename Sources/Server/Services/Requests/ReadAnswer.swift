import MartletBase
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
import MartletReplica
import MartletTelemetry

/// The response to a range, to a txn that writes nothing, or to a change that is made already. The threads of
/// the reader pool make it in parts: its beginning is sent while the rest is being made, and it is never in
/// memory as a whole.
final class ReadAnswer: ResponseSource, @unchecked Sendable {
  // Used by one pool thread at a time.

  private enum Stage {
    /// Nothing was read yet for this range or txn.
    case asked(ReadRequest)
    /// The length of a range's pairs is being measured.
    case measuring(ReadRequest, RangeDraft)
    case made(ResponsePieces)
    case begun(ResponsePieces)
  }

  private let member: MemberContext
  private var stage: Stage
  /// Whether the call has changed something already. Then no error may say that it has not.
  private let isChange: Bool
  let waitsForDisk: Bool
  var worksAhead: Bool { member.responses.hasSpareRoom }
  private(set) var scannedKeys: Int = 0

  /// How many keys are measured at a time, which takes milliseconds.
  private static let measuredKeysMax = 10_000
  /// The greatest length that the header of a gRPC message can hold. (etcd sends no message of 2 GiB and
  /// more.)
  private static let messageBytesMax = Int(UInt32.max)

  /// `request` must be a range or a txn that was decoded and checked before.
  init(_ request: ReadRequest, _ member: MemberContext, waitsForDisk: Bool) {
    self.member = member
    self.waitsForDisk = waitsForDisk
    stage = .asked(request)
    isChange = false
  }

  /// The response to a change.
  init(_ pieces: ResponsePieces, _ member: MemberContext) {
    self.member = member
    stage = .made(pieces)
    isChange = true
    waitsForDisk = false
  }

  /// Writes the next part of the response; see `BackpressuredResponse`.
  func next(
    reader: StoreReader,
    into piece: inout ByteWriter,
    _ announce: (Int) -> Void
  ) -> BackpressuredResponse.Step {
    do throws(StoreError) {
      switch stage {
      case .asked(let request):
        try begin(request, reader)
        guard case .made = stage else { return .more }
        return next(reader: reader, into: &piece, announce)
      case .measuring(let request, let draft):
        try measure(request, draft, reader)
        return .more
      case .made(let pieces):
        guard pieces.length <= Self.messageBytesMax else { return tooLong(pieces.length) }
        stage = .begun(pieces)
        announce(pieces.length)
        return try next(of: pieces, reader, into: &piece)
      case .begun(let pieces):
        return try next(of: pieces, reader, into: &piece)
      }
    } catch {
      return .failed(status(of: error))
    }
  }

  var revocation: RPCStatus? {
    guard case .begun(let pieces) = stage, pieces.isRevoked else { return nil }
    return status(of: .compacted)
  }

  private func status(of error: StoreError) -> RPCStatus {
    // A timeout leaves open whether the change was made, so the client has to find that out.
    RPCStatus(isChange ? .timeout : RequestError(error))
  }

  private func next(
    of pieces: ResponsePieces,
    _ reader: StoreReader,
    into piece: inout ByteWriter
  ) throws(StoreError) -> BackpressuredResponse.Step {
    let bytesMax: Int = member.responses.pieceBytes
    _ = piece.reserve(min(pieces.length, bytesMax + BackpressuredResponse.pieceCapacityMargin))
    let hasMore = try pieces.next(bytesMax: bytesMax, reader: reader, into: &piece)
    return hasMore ? .more : .last
  }

  private func tooLong(_ length: Int) -> BackpressuredResponse.Step {
    let what = isChange ? "the change was applied, but its response" : "a response"
    return .failed(
      RPCStatus(
        isChange ? .unknown : .resourceExhausted,
        "martlet: \(what) of \(length) bytes exceeds the message size limit: request fewer keys at a time"
      )
    )
  }

  private func begin(_ request: ReadRequest, _ reader: StoreReader) throws(StoreError) {
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    switch request {
    case .range(let bytes):
      let view: Etcdserverpb.RangeRequest.View = ReadRequest.decode(bytes, in: arena)
      let draft = try RangeDraft(view, header: member.header, store: member.store)
      stage = .measuring(request, draft)
      if !Store.isStreamable(view) { scannedKeys = member.store.estimateCount(view) }
      try member.metrics.rangeTimes.measure(member.store) { () throws(StoreError) in
        try measure(request, draft, reader)
      }
    case .txn(let bytes):
      let view: Etcdserverpb.TxnRequest.View = ReadRequest.decode(bytes, in: arena)
      stage = .made(try member.store.pieces(of: view, header: member.header, reader: reader))
    default:
      preconditionFailure("a read without pairs is to be made in pieces")
    }
  }

  private func measure(
    _ request: ReadRequest,
    _ draft: RangeDraft,
    _ reader: StoreReader
  ) throws(StoreError) {
    guard case .range(let bytes) = request else { return }
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    let view: Etcdserverpb.RangeRequest.View = ReadRequest.decode(bytes, in: arena)
    do throws(StoreError) {
      if let pieces = try draft.measure(keysMax: Self.measuredKeysMax, reader: reader) {
        stage = .made(pieces)
      }
    } catch {
      // Nothing has been sent, so the range begins again after a snapshot's install. So does one at the newest revision whose
      // pin was revoked.
      guard draft.isInterrupted || (error == .compacted && view.revision <= 0) else { throw error }
      stage = .asked(request)
    }
  }
}

/// The messages of a streamed range, which the reader pool makes one after the other.
final class RangeStreamAnswer: ResponseSource, @unchecked Sendable {
  // Used by one pool thread at a time.
  private let request: SharedBytes
  private let member: MemberContext
  /// Pins its revision until it is released together with this object.
  private var cursor: RangeCursor?

  /// `request` must be one that can be streamed.
  init(_ request: SharedBytes, _ member: MemberContext) {
    self.request = request
    self.member = member
  }

  /// Writes the next message; see `BackpressuredResponse`.
  func next(
    reader: StoreReader,
    into message: inout ByteWriter,
    _ announce: (Int) -> Void
  ) -> BackpressuredResponse.Step {
    do throws(StoreError) {
      let cursor = if let cursor = self.cursor { cursor } else { try begin() }
      self.cursor = cursor
      let bytesMax: Int = min(
        member.settings.requestBytesMax,
        member.settings.memory.rangeMessageBytesMax
      )
      return try cursor.next(bytesMax: bytesMax, reader: reader, into: &message) ? .more : .last
    } catch {
      return .failed(RPCStatus(RequestError(error)))
    }
  }

  var revocation: RPCStatus? {
    cursor?.isRevoked == true ? RPCStatus(RequestError(StoreError.compacted)) : nil
  }

  private func begin() throws(StoreError) -> RangeCursor {
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    let view: Etcdserverpb.RangeRequest.View = ReadRequest.decode(request, in: arena)
    return try member.store.rangeCursor(view, header: member.header)
  }
}
