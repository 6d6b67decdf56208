import MartletBase
import MartletCompression
import MartletInternalProto
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletRaft
import NIOCore
import Synchronization

/// One snapshot that a peer sends: checks its parts, hands them to the receiver one at a time, and
/// answers each. Confined to its event loop; the receiver is called in a task.
final class IncomingSnapshot: @unchecked Sendable {
  private enum Item: Sendable {
    case part([UInt8])
    case compressedPart(CompressedData)
    case end(sha256: [UInt8])
  }

  private struct InvalidCompression: Error, CustomStringConvertible {
    var description: String { "cannot decompress a snapshot chunk" }
  }

  private let from: MemberID
  private let storeBytes: UInt64?
  private let configuration: PeerConfiguration
  private let handlers: PeerHandlers
  private let traffic: PeerTraffic?
  private let loop: RPCServerLoop
  private let call: CallID
  private let ended: () -> Void
  private var items: AsyncStream<Item>.Continuation?
  private var bytesMax: UInt64 = 0
  private var takenBytes: UInt64 = 0
  /// Parts that were taken and not answered.
  private var unanswered = 0
  private(set) var isWhole = false

  init(
    from: MemberID,
    storeBytes: UInt64?,
    transport: PeerTransport,
    loop: RPCServerLoop,
    call: CallID,
    ended: @escaping () -> Void
  ) {
    self.from = from
    self.storeBytes = storeBytes
    configuration = transport.configuration
    handlers = transport.handlers
    traffic = transport.traffic(with: from)
    self.loop = loop
    self.call = call
    self.ended = ended
  }

  /// Takes a part. Throws the status with which the snapshot is refused.
  func take(_ chunk: Martletpb.SnapshotChunk.View) throws(RPCStatus) {
    loop.eventLoop.assertInEventLoop()
    guard !isWhole else { throw RPCStatus(.invalidArgument, "snapshot chunk after the last one") }
    // This allows one part more than the sender may have unanswered, for the last one, which may hold
    // no data.
    guard unanswered <= configuration.snapshotChunksMax else {
      throw RPCStatus(.resourceExhausted, "too many unacknowledged snapshot chunks")
    }
    let data = chunk.data
    let isCompressed = items != nil && chunk.bytesMax > 0
    if items == nil { try begin(chunk) }
    let compressed = isCompressed ? CompressedData(plainBytes: chunk.bytesMax, frame: data) : nil
    let count = compressed?.plainBytes ?? data.count
    guard chunk.offset == takenBytes, isCompressed == (compressed != nil),
      max(count, data.count) <= configuration.snapshotChunkBytes,
      UInt64(count) <= bytesMax - takenBytes
    else { throw RPCStatus(.invalidArgument, "the snapshot chunk has a wrong offset or size") }
    takenBytes += UInt64(count)
    traffic?.receivedBytes.add(data.count, ordering: .relaxed)
    if count > 0 {
      unanswered += 1
      items?.yield(compressed.map { .compressedPart($0) } ?? .part([UInt8](data)))
    }
    guard !chunk.sha256.isEmpty else { return }
    isWhole = true
    items?.yield(.end(sha256: [UInt8](chunk.sha256)))
    items?.finish()
  }

  private func begin(_ chunk: Martletpb.SnapshotChunk.View) throws(RPCStatus) {
    guard let head = chunk.head else {
      throw RPCStatus(.invalidArgument, "the first snapshot chunk has no header")
    }
    let message: RaftMessage
    do {
      message = try RaftDecoder.snapshotHead(head, from: from, to: configuration.memberID)
    } catch {
      throw RPCStatus(.invalidArgument, error.description)
    }
    bytesMax = chunk.bytesMax
    guard let receiver = handlers.makeSnapshotReceiver(message, bytesMax, storeBytes) else {
      throw RPCStatus(.unavailable, "this member cannot accept a snapshot now")
    }
    let (stream, items) = AsyncStream.makeStream(of: Item.self)
    self.items = items
    Task { await self.hand(stream, to: receiver) }
  }

  /// Gives up the snapshot, since its stream was broken off or refused.
  func abandon() {
    loop.eventLoop.assertInEventLoop()
    items?.finish()
  }

  /// Passes the parts to the receiver, in a task of its own.
  private func hand(_ stream: AsyncStream<Item>, to receiver: any SnapshotReceiver) async {
    var received: UInt64 = 0
    let start = PeerTransport.now
    traffic?.snapshotsReceiving.add(1, ordering: .relaxed)
    defer { traffic?.snapshotsReceiving.subtract(1, ordering: .relaxed) }
    do {
      for await item in stream {
        switch item {
        case .part(let data):
          try await receiver.receive(data)
          received += UInt64(data.count)
          answer(received, isComplete: false)
        case .compressedPart(let compressed):
          guard let data = compressed.plain(with: Decompressor()) else {
            throw InvalidCompression()
          }
          try await receiver.receive(data)
          received += UInt64(data.count)
          answer(received, isComplete: false)
        case .end(let sha256):
          try await receiver.finish(sha256: sha256)
          traffic?.snapshotsReceived.add(1, ordering: .relaxed)
          traffic?.snapshotReceiveTimes.withLock { $0.note(nanoseconds: PeerTransport.now - start) }
          answer(received, isComplete: true)
          return
        }
      }
    } catch {
      let status = RPCStatus(.aborted, "\(error)")
      loop.eventLoop.execute { self.end(status) }
    }
    traffic?.snapshotReceiveFailures.add(1, ordering: .relaxed)
    receiver.abandon()
  }

  private func answer(_ received: UInt64, isComplete: Bool) {
    loop.eventLoop.execute { [self] in
      unanswered -= 1
      let progress = Martletpb.SnapshotProgress(receivedBytes: received, isComplete: isComplete)
      loop.call(call)?.send { progress.encode(into: &$0) }
      if isComplete { end(.ok) }
      loop.flush()
    }
  }

  private func end(_ status: RPCStatus) {
    items?.finish()
    loop.call(call)?.finish(status)
    loop.flush()
    ended()
  }
}
