import MartletBase
import MartletHTTP2
import MartletRPC
import MartletRPCServer
import MartletRaft
import MartletReplica
import NIOCore
import Synchronization

// Queues messages, and writes them to the stream.
extension PeerLink {
  /// The most messages that wait while there is no stream. They are enough for an election, and soon
  /// outdated. Proposals are not limited by this.
  private static let unconnectedMessagesMax = 64

  /// Queues a message, which `pump` sends.
  func enqueue(_ message: RaftMessage) {
    peer.eventLoop.assertInEventLoop()
    switch state {
    case .open:
      append(message)
    case _ where returnStream != nil:
      append(message)
    case .idle, .connecting, .greeting:
      keepForLater(message)
    case .waiting where lane == .control || message.kind == .propose:
      keepForLater(message)
    case .waiting, .closed:
      dropped(message)
    }
  }

  private func keepForLater(_ message: RaftMessage) {
    // Proposals wait until the queue is full. Unlike Raft's other messages they are not soon replaced
    // by newer ones, and the leader accepts only those that are meant for its term.
    if message.kind != .propose, queue.count >= Self.unconnectedMessagesMax {
      loseQueue()
      if lane == .entries { peer.handlers.unreachable(peer.id) }
    }
    append(message)
  }

  /// Drops all messages but proposals, since Raft sends such messages again.
  func loseQueue() {
    let count = queue.count
    queue.keepProposals()
    peer.traffic.sendFailures.add(count - queue.count, ordering: .relaxed)
  }

  private func append(_ message: RaftMessage) {
    if !queue.append(message) { dropped(message) }
  }

  private func dropped(_ message: RaftMessage) {
    peer.traffic.sendFailures.add(1, ordering: .relaxed)
    if message.kind == .app { peer.handlers.unreachable(peer.id) }
  }

  /// Sends waiting messages as long as the stream is writable.
  func pump() {
    peer.eventLoop.assertInEventLoop()
    if let stream = returnStream { return pump(into: stream) }
    guard case .open = state, let link = connection, let connection = link.connection,
      let call = link.call
    else { return }
    guard !queue.isEmpty, !isYielding else { return }
    let now = NIODeadline.now()
    let compresses = compression.withLock { $0.compresses(at: now) }
    let bytesMax = min(
      peer.configuration.batchBytesMax,
      compresses ? BatchWriter.compressedBatchBytesMax : .max
    )
    var sent = 0
    while !queue.isEmpty, connection.isWritable(call) {
      if compresses, sent > 0 {
        yieldToOtherLinks()
        break
      }
      let batch = queue.takeBatch(bytesMax: bytesMax)
      sent += writer.send(batch, compressing: compresses, on: connection, call)
    }
    if sent > 0 {
      peer.traffic.sentBytes.add(sent, ordering: .relaxed)
      connection.flush()
      // The first measurements are from the handshakes, during which a starting machine is often busy.
      if compresses { measureRoundTrip(of: link) }
    }
    let isBackedUp = !connection.isWritable(call)
    compression.withLock { policy in
      if sent > 0 { policy.noteSent(bytes: sent, at: now) }
      if isBackedUp { policy.noteBacklog(at: now) }
    }
  }

  func measureRoundTrip(of link: LinkConnection) {
    link.withRoundTrip { time in self.compression.withLock { $0.roundTrip = time } }
  }

  /// Lets the event loop serve its other connections before the next batch. It reads its sockets only when no task is
  /// due, so the timer starts after the tasks that are waiting now.
  private func yieldToOtherLinks() {
    isYielding = true
    peer.eventLoop.execute {
      self.peer.eventLoop.scheduleTask(in: .microseconds(100)) {
        self.isYielding = false
        self.pump()
      }
    }
  }

  // MARK: The way back

  /// The peer's stream, if messages have to take it because this link has none.
  var returnStream: ReturnStreams.Stream? {
    switch state {
    case .open, .closed: return nil
    case .idle, .connecting, .greeting, .waiting:
      guard let stream = returnStreams[peer.id, lane], stream.isPaired else { return nil }
      return stream
    }
  }

  /// Pairs this link's stream with the peer's, if both exist.
  func pair() {
    peer.eventLoop.assertInEventLoop()
    guard let connection, let stream = returnStreams[peer.id, lane] else { return }
    connection.isPaired = true
    if case .open = state { stream.isPaired = true }
  }

  private func pump(into stream: ReturnStreams.Stream) {
    guard !queue.isEmpty, stream.call.isActive else { return }
    while !queue.isEmpty, stream.call.isWritable {
      let bytes = stream.send(queue.takeBatch(bytesMax: peer.configuration.batchBytesMax))
      peer.traffic.sentBytes.add(bytes, ordering: .relaxed)
    }
    if !queue.isEmpty { stream.call.whenWritable { [weak self] _ in self?.schedulePump() } }
    stream.call.loop.flush()
  }

  func schedulePump() {
    peer.eventLoop.execute { self.pump() }
  }
}
