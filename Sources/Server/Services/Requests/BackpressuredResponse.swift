import Logging
import MartletBase
import MartletEvents
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletTelemetry
import MartletThreads
import NIOCore

/// Makes the pieces of a `BackpressuredResponse`. Used by one thread at a time.
protocol ResponseSource: Sendable {
  /// Writes the next piece. With `Framing.parts` it calls `announce`, before the first bytes, with the length
  /// of the whole message.
  func next(
    reader: StoreReader,
    into piece: inout ByteWriter,
    _ announce: (Int) -> Void
  ) -> BackpressuredResponse.Step

  /// The status that ends the call because the store has revoked the revision or the read transaction that the
  /// response held (see `RetentionLimits`); nil while it has not. Never waits, so that an event loop can ask.
  var revocation: RPCStatus? { get }

  /// Whether the response is known to need data that is not in memory.
  var waitsForDisk: Bool { get }

  /// Whether the next piece is made while the previous one is sent. A slow client then costs the memory of two pieces.
  var worksAhead: Bool { get }

  /// The keys that were visited to select those of a sorted or filtered range. Valid once the length is announced.
  var scannedKeys: Int { get }
}

extension ResponseSource {
  var waitsForDisk: Bool { false }
  var worksAhead: Bool { false }
  var scannedKeys: Int { 0 }
}

/// A response that the reader pool makes piece by piece, each when the client has taken enough of those
/// before. So a slow client costs the memory of one or two pieces and no thread. The response begins when it has its
/// turn, see `ResponseScheduler`.
final class BackpressuredResponse: @unchecked Sendable {
  // `source.next` runs on one pool thread at a time; everything else happens on the event loop.

  /// The result of a run of `ResponseSource.next`. With `Framing.messages` it has written one message; with
  /// `Framing.parts` one part of a message, or nothing yet.
  enum Step {
    case more
    case last
    case failed(RPCStatus)
  }

  /// How pieces become messages.
  enum Framing {
    /// Each piece is a message.
    case messages
    /// All pieces together are one message.
    case parts
  }

  /// A read, and the state of users and roles that admitted it.
  typealias Admission = (request: ReadRequest, stamp: PublishedAuth.Stamp)

  private let responder: Responder
  private let call: CallID
  private let framing: Framing
  private let source: any ResponseSource
  private let cancellation: CancellationFlag
  /// The read must still be permitted after the first piece is made, which pins the revision. Nil from then on.
  private var admission: Admission?
  /// False for the response to a change that is done.
  private var mayBeRejected: Bool = true
  private var stall: Scheduled<Void>?
  /// The right to make the response. Each piece that waits for the client holds it as well.
  private var turn: ResponseScheduler.Turn?
  /// The capacity of the buffer for the next message, in bytes.
  private var pieceCapacity = 4096

  private let start = MonotonicTime.now

  /// If a client reads nothing for this many seconds, its call is ended.
  private static let stalledSecondsMax = 60

  private init(
    responder: Responder,
    call: CallID,
    framing: Framing,
    admission: Admission?,
    source: any ResponseSource
  ) {
    self.responder = responder
    self.admission = admission
    self.call = call
    self.framing = framing
    self.source = source
    cancellation = responder.cancellationFlag(of: call)
  }

  /// Starts a response that ends the call. Must be called on the event loop.
  /// `requestBytes` is what `source` holds in memory until then. A call that `isDone`, because it
  /// has changed something already, is never rejected.
  static func start(
    _ responder: Responder,
    _ id: CallID,
    _ framing: Framing = .messages,
    admission: Admission? = nil,
    requestBytes: Int = 0,
    isDone: Bool = false,
    from source: any ResponseSource
  ) {
    guard let call = responder.calls.call(id), let client = call.client else { return }
    let stream = BackpressuredResponse(
      responder: responder,
      call: id,
      framing: framing,
      admission: admission,
      source: source
    )
    stream.mayBeRejected = !isDone
    let isTaken = responder.turns.enter(
      id,
      of: client,
      requestBytes: requestBytes,
      isDone: isDone
    ) { turn in
      stream.turn = turn
      stream.makePiece()
    }
    if !isTaken { stream.finish(call, RPCStatus(.tooManyRequests)) }
  }

  private func makePiece() {
    responder.eventLoop.assertInEventLoop()
    if mayBeRejected,
      let rejection = responder.calls.call(call).flatMap(responder.userLimits.rejectResponse(on:))
    {
      return responder.calls.withCall(call) { self.finish($0, rejection) }
    }
    let submitted = responder.shared.readers.submitShort(waitsForDisk: source.waitsForDisk) {
      [self] reader in
      if cancellation.isSet { return }
      var piece = ByteWriter(capacity: pieceCapacity)
      var length: Int?
      let step = source.next(reader: reader, into: &piece) { length = $0 }
      var owner: (any AnyObject & Sendable)? = turn
      if case .messages = framing {
        pieceCapacity = piece.count + Self.pieceCapacityMargin
      } else if piece.count > ResponseScheduler.responseBytes {
        owner = responder.shared.responses.hold(piece.count, with: turn)
      }
      let bytes = SharedBytes(piece.takeBlock(nextCapacity: 0, owner: owner))
      let announced = length
      responder.calls.withCall(call) { self.send(bytes, announced, step, $0) }
    }
    if !submitted {
      responder.calls.withCall(call) { self.finish($0, RPCStatus(.serverStopped)) }
    }
  }

  static let pieceCapacityMargin = 1024

  private func send(_ piece: SharedBytes, _ length: Int?, _ step: Step, _ call: ServerCall) {
    responder.eventLoop.assertInEventLoop()
    if let (request, stamp) = admission.take(),
      !responder.isStillPermitted(call, since: stamp, request.isPermitted(to:))
    {
      return finish(call, RPCStatus(.oldAuthRevision))
    }
    if case .failed(let status) = step {
      return source.revocation == nil
        ? finish(call, status) : cutOff(call, status, .retainedTooMuch)
    }
    if mayBeRejected, let bytes = framing == .messages ? piece.count : length {
      if let rejection = responder.userLimits.rejectResponse(on: call) {
        return finish(call, rejection)
      }
      responder.userLimits.chargeResponse(bytes: bytes, scannedKeys: source.scannedKeys, on: call)
    }
    let hasKeptUp: Bool = call.isWritable
    if let length { call.beginMessage(length: length) }
    switch framing {
    case .messages: call.send(message: piece)
    case .parts: if !piece.isEmpty { call.sendPart(piece) }
    }
    if case .last = step { return finish(call, .ok) }
    if !responder.shared.responses.isOpen {
      call.holdBack()
    } else if hasKeptUp, source.worksAhead {
      return makePiece()
    }
    guard !call.isWritable else { return makePiece() }
    watchForStall(bytesLeft: call.bufferedBytes)
    call.whenWritable { _ in
      self.stall?.cancel()
      self.stall = nil
      self.makePiece()
    }
  }

  /// Checks every second, while the response waits for its client, whether it may continue to.
  private func watchForStall(bytesLeft: Int, stalledSeconds: Int = 0) {
    // The reference is weak, so that only the call's own callback keeps the stream: when the call ends, the
    // revision that the stream pins is released.
    stall = responder.eventLoop.scheduleTask(in: .seconds(1)) { [weak self] in
      // A task that is already due runs although it was cancelled; the source then belongs to a pool thread.
      guard let self, self.stall != nil, let call = self.responder.calls.call(self.call) else {
        return
      }
      if let status = self.source.revocation { return self.cutOff(call, status, .retainedTooMuch) }
      let bytes = call.bufferedBytes
      let seconds = bytes == bytesLeft ? stalledSeconds + 1 : 0
      guard seconds >= Self.stalledSecondsMax else {
        return self.watchForStall(bytesLeft: bytes, stalledSeconds: seconds)
      }
      let status = RPCStatus(.deadlineExceeded, "martlet: the client has stopped reading")
      self.cutOff(call, status, .stalled)
    }
  }

  private enum Offense: String {
    case retainedTooMuch = "the response kept the store from reclaiming space"
    case stalled = "the client stopped reading"
  }

  private func cutOff(_ call: ServerCall, _ status: RPCStatus, _ offense: Offense) {
    if let suppressed = responder.cutOffs.admit() {
      var fields: Logger.Metadata = [
        "remote": .string(call.peerAddress), "method": .string(call.path),
        "reason": .string(offense.rawValue), "error": .string(status.message),
        "took": .took(since: start),
      ]
      if let name = call.peerCommonName { fields["common-name"] = .string(name) }
      fields.addSuppressedCount(suppressed)
      responder.shared.logger.warning("cancelled the response to a slow client", metadata: fields)
    }
    cancellation.set()
    finish(call, status)
  }

  private func finish(_ call: ServerCall, _ status: RPCStatus) {
    responder.eventLoop.assertInEventLoop()
    responder.removeCancellationFlag(of: self.call)
    call.finish(status)
  }
}
