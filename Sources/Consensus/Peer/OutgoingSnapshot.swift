package import MartletBase
import MartletCompression
import MartletInternalProto
import MartletProto
import MartletRPC
import MartletRPCServer
package import MartletRaft
import NIOCore
import Synchronization

/// Why a snapshot did not reach a peer.
package enum SnapshotSendError: Error, CustomStringConvertible {
  case unknownPeer(MemberID)
  case refused(String)
  /// The parts have more bytes than was announced.
  case tooLong(UInt64, max: UInt64)
  /// The peer has taken nothing for too long.
  case stalled

  package var description: String {
    switch self {
    case .unknownPeer(let id): "unknown peer \(id)"
    case .refused(let text): text
    case .tooLong(let length, let max):
      "the snapshot has \(length) bytes, more than the \(max) announced"
    case .stalled: "the peer has stopped acknowledging snapshot chunks"
    }
  }
}

extension PeerTransport {
  /// Sends a snapshot to `message.to`. `message` is Raft's, as `PeerHandlers.snapshotWanted` got it.
  /// `next` returns the parts in order, and nil at the end; each part has at most as many bytes as its
  /// argument says, and all together have at most `bytesMax`. `sha256` is called after the last part.
  /// `storeBytes` is the space that the content takes on this member's disk.
  /// Returns when the peer has verified the snapshot. Only a few parts are in memory at a time.
  ///
  /// Throws `SnapshotSendError`, or what `next` throws.
  package func sendSnapshot(
    _ message: RaftMessage,
    bytesMax: UInt64,
    storeBytes: UInt64? = nil,
    next: @escaping @Sendable (_ bytesMax: Int) async throws -> [UInt8]?,
    sha256: @escaping @Sendable () -> [UInt8]
  ) async throws {
    guard let node = node(message.to) else { throw SnapshotSendError.unknownPeer(message.to) }
    let source = OutgoingSnapshot(
      message,
      bytesMax: bytesMax,
      configuration: configuration,
      link: { node.compression },
      traffic: node.peer.traffic,
      next: next,
      sha256: sha256
    )
    let traffic = node.peer.traffic
    let start = Self.now
    traffic.snapshotsSending.add(1, ordering: .relaxed)
    var isDelivered = false
    defer {
      traffic.snapshotsSending.subtract(1, ordering: .relaxed)
      if isDelivered {
        traffic.snapshotsSent.add(1, ordering: .relaxed)
        traffic.snapshotSendTimes.withLock { $0.note(nanoseconds: Self.now - start) }
      } else {
        traffic.snapshotSendFailures.add(1, ordering: .relaxed)
      }
    }
    do throws(RPCError) {
      let metadata = storeBytes.map { [PeerMetadata.field(storeBytes: $0)] } ?? []
      try await node.call(timeout: nil, isBulk: true, metadata: metadata) {
        peer,
        options throws(RPCError) in
        try await source.send(by: peer.snapshotStream(options: options))
      }
    } catch {
      throw source.failure ?? SnapshotSendError.refused(error.status.description)
    }
    if let failure = source.failure { throw failure }
    isDelivered = true
  }
}

/// One snapshot under way to a peer. Used by the task that sends it and by one that watches for a
/// stall.
private final class OutgoingSnapshot: Sendable {
  typealias Call = StreamingCall<Martletpb.SnapshotChunk, Martletpb.SnapshotProgress>

  private let message: RaftMessage
  private let bytesMax: UInt64
  private let configuration: PeerConfiguration
  /// The policy of the stream of entries, which may open only after the snapshot has begun.
  private let link: @Sendable () -> CompressionPolicy
  private let traffic: PeerTraffic
  private let next: @Sendable (Int) async throws -> [UInt8]?
  private let sha256: @Sendable () -> [UInt8]
  private let state: Mutex<State>

  private struct State {
    /// Observes the snapshot's own connection.
    var compression: CompressionPolicy
    /// Parts that were read and not answered. If another address of the peer is tried, they are sent
    /// there first. `end` is the offset of the next part.
    var unanswered: [(chunk: Martletpb.SnapshotChunk, end: UInt64)] = []
    var readBytes: UInt64 = 0
    var hasEnded = false
    var lastProgress = NIODeadline.now()
    var failure: (any Error)?
  }

  init(
    _ message: RaftMessage,
    bytesMax: UInt64,
    configuration: PeerConfiguration,
    link: @escaping @Sendable () -> CompressionPolicy,
    traffic: PeerTraffic,
    next: @escaping @Sendable (Int) async throws -> [UInt8]?,
    sha256: @escaping @Sendable () -> [UInt8]
  ) {
    self.message = message
    self.bytesMax = bytesMax
    self.configuration = configuration
    self.traffic = traffic
    self.next = next
    self.sha256 = sha256
    self.link = link
    state = Mutex(State(compression: CompressionPolicy(configuration.compression)))
  }

  /// The error on this side, if there was one.
  var failure: (any Error)? { state.withLock { $0.failure } }

  func send(by call: Call) async throws(RPCError) {
    state.withLock { $0.lastProgress = .now() }
    let watch = Task { await self.watch(call) }
    defer { watch.cancel() }
    for (chunk, _) in state.withLock({ $0.unanswered }) { await call.send(chunk) }
    var answers = call.responses.makeAsyncIterator()
    while true {
      while state.withLock({ !$0.hasEnded && $0.unanswered.count < configuration.snapshotChunksMax }
      ) {
        guard let chunk = await read() else {
          call.cancel()
          return
        }
        await call.send(chunk)
        state.withLock { $0.lastProgress = .now() }
      }
      state.withLock { $0.compression.noteBacklog(at: .now()) }
      guard let answer = try await answers.next(isolation: nil) else {
        throw RPCError(
          .unavailable("the peer ended the stream too early"),
          mayHaveBeenProcessed: true
        )
      }
      if answer.isComplete {
        call.finishSending()
        return
      }
      state.withLock { state in
        state.lastProgress = .now()
        state.compression.noteWritable(at: .now())
        state.unanswered.removeAll { $0.chunk.sha256.isEmpty && $0.end <= answer.receivedBytes }
      }
    }
  }

  /// Reads the next part. The first one also has Raft's message; the last one has the hash and no data.
  private func read() async -> Martletpb.SnapshotChunk? {
    var chunk = Martletpb.SnapshotChunk()
    chunk.offset = state.withLock { $0.readBytes }
    if chunk.offset == 0 {
      chunk.head = RaftEncoder.snapshotHead(message)
      chunk.bytesMax = bytesMax
    }
    var end = chunk.offset
    do {
      if let data = try await next(configuration.snapshotChunkBytes), !data.isEmpty {
        end += UInt64(data.count)
        guard end <= bytesMax else { throw SnapshotSendError.tooLong(end, max: bytesMax) }
        fill(&chunk, with: data)
        traffic.sentBytes.add(chunk.data.count, ordering: .relaxed)
      } else {
        chunk.sha256 = sha256()
      }
    } catch {
      state.withLock { $0.failure = error }
      return nil
    }
    state.withLock { state in
      state.readBytes = end
      state.compression.noteSent(bytes: chunk.data.count, at: .now())
      state.hasEnded = !chunk.sha256.isEmpty
      state.unanswered.append((chunk, end))
    }
    return chunk
  }

  /// Compresses the data where that pays, except in the first part, whose `bytesMax` has another meaning.
  private func fill(_ chunk: inout Martletpb.SnapshotChunk, with data: [UInt8]) {
    chunk.data = data
    let link = link()
    let now = NIODeadline.now()
    let own: CompressionPolicy = state.withLock { $0.compression }
    guard chunk.offset > 0, link.compresses(at: now) || own.compresses(at: now),
      let compressed = data.withUnsafeBytes({ CompressedData(compressing: $0, with: Compressor()) })
    else { return }
    chunk.data = compressed.frame
    chunk.bytesMax = UInt64(compressed.plainBytes)
  }

  /// Cancels the call when the peer makes no progress.
  private func watch(_ call: Call) async {
    let checksPerSilence: Int64 = 4
    let pause = Duration.nanoseconds(
      configuration.snapshotSilenceMax.nanoseconds / checksPerSilence
    )
    while (try? await Task.sleep(for: pause)) != nil {
      let isStalled = state.withLock { state in
        let isStalled = state.lastProgress + configuration.snapshotSilenceMax < .now()
        if isStalled { state.failure = SnapshotSendError.stalled }
        return isStalled
      }
      if isStalled {
        call.cancel()
        return
      }
    }
  }
}
