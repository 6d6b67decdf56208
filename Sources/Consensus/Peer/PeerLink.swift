import Logging
import MartletBase
import MartletEvents
import MartletHTTP2
import MartletMembership
import MartletProto
import MartletRPC
import MartletRaft
import MartletReplica
import NIOCore
import Synchronization

/// One stream of messages to one peer, which is opened again whenever it is lost. Confined to its event
/// loop.
final class PeerLink: @unchecked Sendable {
  /// What a stream carries.
  enum Lane: String {
    /// Appends, and proposals for the leader.
    case entries
    /// Heartbeats, votes and answers, which must never wait behind a long message.
    case control

    init(_ message: RaftMessage) {
      self = message.kind == .app || message.kind == .propose ? .entries : .control
    }
  }

  private enum State {
    case idle
    case connecting
    /// Connected; the peer's greeting is awaited.
    case greeting
    case open
    /// The next attempt begins when this timer fires.
    case waiting(Scheduled<Void>)
    case closed
  }

  /// When the control stream was opened; nil while it is not open. May be read on any thread.
  let openSince = Mutex<UInt64?>(nil)
  /// Whether to compress, as far as the open stream has shown. May be read on any thread.
  let compression: Mutex<CompressionPolicy>
  private var writer = BatchWriter()
  private let lane: Lane
  private let peer: PeerContext
  private let returnStreams: ReturnStreams
  private weak var transport: PeerTransport?
  private var state = State.idle
  private var backoff: Backoff
  private var portCheck = PortCheck()
  private var queue: OutboundQueue
  /// Which of the peer's addresses is tried.
  private var urlIndex = 0
  private var connection: LinkConnection?
  private var attempt = 0
  /// The highest feature level that the peer supports, according to its latest greeting.
  private var peerLevel = FeatureLevel.initial
  private var greetingTimer: Scheduled<Void>?
  /// The message that waits for a newer one of its kind, and until when.
  private var postponed: (message: RaftMessage, due: NIODeadline)?
  /// A message that may wait does so if it comes before this time.
  private var seriesEnd = NIODeadline.distantPast
  private var isTimerSet = false

  /// The most messages that wait while there is no stream. They are enough for an election, and soon
  /// outdated. Proposals are not limited by this.
  private static let unconnectedMessagesMax = 64

  init(_ lane: Lane, to peer: PeerContext, transport: PeerTransport) {
    self.lane = lane
    self.peer = peer
    self.transport = transport
    compression = Mutex(CompressionPolicy(peer.configuration.compression))
    returnStreams = transport.returnStreams
    backoff = Backoff(
      min: .nanoseconds(max(1, peer.configuration.reconnectDelayMin.nanoseconds)),
      max: .nanoseconds(peer.configuration.reconnectDelayMax.nanoseconds)
    )
    queue = OutboundQueue(
      messagesMax: peer.configuration.queuedMessagesMax,
      bytesMax: peer.configuration.queuedBytesMax
    )
  }

  // MARK: Sending

  /// Queues a message, which `pump` sends.
  func enqueue(_ message: RaftMessage) {
    peer.eventLoop.assertInEventLoop()
    switch state {
    case .open:
      if message.mayWait, postpone(message) { return }
      if message.kind == postponed?.message.kind { postponed = nil }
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

  /// Keeps a message back if it closely follows another that may wait. That of a single write or read is sent at once,
  /// since nothing is likely to replace it.
  private func postpone(_ message: RaftMessage) -> Bool {
    let now = NIODeadline.now()
    let isInSeries = now < seriesEnd
    seriesEnd = now + peer.configuration.coalescingDelay
    guard isInSeries else { return false }
    postponed = (message, postponed?.due ?? seriesEnd)
    setTimer()
    return true
  }

  private func setTimer() {
    guard !isTimerSet, let postponed else { return }
    isTimerSet = true
    peer.eventLoop.scheduleTask(deadline: postponed.due) {
      self.isTimerSet = false
      guard let (message, due) = self.postponed else { return }
      // The timer may have been set for an earlier message.
      guard due <= .now() else { return self.setTimer() }
      self.postponed = nil
      self.append(message)
      self.pump()
    }
  }

  private func keepForLater(_ message: RaftMessage) {
    // Proposals wait as long as there is room. Unlike Raft's other messages they are not soon replaced
    // by newer ones, and the leader accepts only those that are meant for its term.
    if message.kind != .propose, queue.count >= Self.unconnectedMessagesMax {
      loseQueue()
      if lane == .entries { peer.handlers.unreachable(peer.id) }
    }
    append(message)
  }

  /// Drops all messages but proposals, since Raft sends such messages again.
  private func loseQueue() {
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
    // The cluster's level may have risen since the greeting.
    let objection = peer.configuration.levels.objection(to: peerLevel)
    if let stream = returnStream {
      return objection == nil ? pump(into: stream) : queue.removeAll()
    }
    guard case .open = state, let link = connection, let connection = link.connection,
      let call = link.call
    else { return }
    if let objection { return failed(link.url, objection) }
    guard !queue.isEmpty else { return }
    let now = NIODeadline.now()
    let compresses = compression.withLock { $0.compresses(at: now) }
    let bytesMax = min(
      peer.configuration.batchBytesMax,
      compresses ? BatchWriter.compressedBatchBytesMax : .max
    )
    var sent = 0
    while !queue.isEmpty, connection.isWritable(call) {
      if compresses, sent > 0 {
        // Heartbeats get their turn between two batches.
        schedulePump()
        break
      }
      let batch = queue.takeBatch(bytesMax: bytesMax)
      sent += writer.send(batch, compressing: compresses, on: connection, call)
    }
    if sent > 0 {
      peer.traffic.sentBytes.add(sent, ordering: .relaxed)
      connection.flush()
    }
    let isBackedUp = !connection.isWritable(call)
    compression.withLock { policy in
      if sent > 0 { policy.noteSent(bytes: sent, at: now) }
      if isBackedUp { policy.noteBacklog(at: now) }
    }
  }

  // MARK: The way back

  /// The peer's stream, if messages have to take it because this link has none.
  private var returnStream: ReturnStreams.Stream? {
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

  private func schedulePump() {
    peer.eventLoop.execute { self.pump() }
  }

  private func receivedBatch(_ bytes: UnsafeRawBufferPointer, on link: LinkConnection) {
    guard link.isPaired, peer.configuration.levels.objection(to: peerLevel) == nil else { return }
    peer.traffic.receivedBytes.add(bytes.count, ordering: .relaxed)
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    do {
      let batch = try Martletpb.RaftBatch.View(decoding: bytes, in: arena)
      let messages = try RaftDecoder.messages(batch, from: peer.id, to: peer.configuration.memberID)
      transport?.receivedOnReturn(messages, from: peer.id)
    } catch {
      peer.traffic.receiveFailures.add(1, ordering: .relaxed)
      failed(link.url, "invalid message from the peer: \(error)")
    }
  }

  // MARK: Connecting

  var isOpen: Bool { if case .open = state { true } else { false } }

  /// Finds out whether the peer is down, and calls `PeerHandlers.down` if it is.
  func checkPort() {
    peer.eventLoop.assertInEventLoop()
    if portCheck.begin(urlCount: peer.routes.urls.count, at: .now()) { connect(isUrgent: true) }
  }

  /// Begins to connect, unless the link is connected or connecting. `isUrgent` means that the peer has
  /// just shown that it is there, and ends the wait before the next attempt.
  func connect(isUrgent: Bool = false) {
    peer.eventLoop.assertInEventLoop()
    switch state {
    case .idle:
      break
    case .waiting(let timer) where isUrgent:
      timer.cancel()
      backoff.reset()
    case .waiting, .connecting, .greeting, .open, .closed:
      return
    }
    let urls = peer.routes.urls
    guard !urls.isEmpty else { return }
    let url = urls[urlIndex % urls.count]
    var rpc: RPCClientConfiguration
    do {
      rpc = try peer.configuration.client(for: url, tls: peer.tls)
    } catch {
      failed(url, "\(error)")
      return
    }
    rpc.messageBytesMax = peer.configuration.messageBytesMax
    state = .connecting
    attempt += 1
    let (attempt, link) = (attempt, LinkConnection(owner: self, url: url, on: peer.eventLoop))
    ClientLoopConnection.connect(
      to: RPCAddress(url),
      on: peer.eventLoop,
      configuration: link.observing(rpc),
      delegate: link
    ).hop(to: peer.eventLoop).assumeIsolated().whenComplete { result in
      switch result {
      case .success(let connection):
        link.hold(connection)
        self.connected(link, connection, attempt)
      case .failure(let error):
        guard attempt == self.attempt, case .connecting = self.state else { return }
        self.failed(url, "\(error)", dialError: error)
      }
    }
  }

  private func connected(_ link: LinkConnection, _ connection: ClientLoopConnection, _ number: Int)
  {
    guard number == attempt, case .connecting = state else {
      connection.closeNow()
      return
    }
    let headers = RequestHeaders.block(
      path: Self.path,
      authority: link.url.isUnixSocket ? "localhost" : RPCAddress(link.url).description,
      isSecure: link.url.isSecure,
      options: CallOptions(
        metadata: peer.metadata.fields + peer.announcement.fields + [
          ("martlet-lane", lane.rawValue)
        ]
      )
    )
    guard let call = connection.start(headers: headers, token: 0) else {
      connection.closeNow()
      failed(link.url, "the connection does not accept calls")
      return
    }
    link.call = call
    self.connection = link
    state = .greeting
    pair()
    connection.flush()
    greetingTimer = peer.eventLoop.scheduleTask(in: peer.configuration.connectTimeout) {
      guard number == self.attempt, case .greeting = self.state else { return }
      self.failed(link.url, "the peer did not respond in time")
    }
  }

  private static let path = "/martletpb.Peer/RaftStream"
  /// The cause when the peer is a gRPC server that does not know the path.
  private static let etcdText =
    "the peer is not Martlet, probably still etcd; all members of a cluster must run Martlet"

  /// Ends the attempt or the stream at `url`; the next address is tried after a wait.
  private func failed(_ url: ServerURL, _ cause: String, dialError: (any Error)? = nil) {
    if case .closed = state { return }
    let wasOpen = isOpen
    if lane == .control { noteFailure(at: url, cause, dialError: dialError) }
    if wasOpen {
      transport?.streamClosed(with: peer.id)
      peer.logger.log(
        .streamLost,
        [
          "remote-peer-id": "\(peer.id)", "url": "\(url)", "lane": "\(lane.rawValue)",
          "error": "\(cause)",
        ]
      )
    } else {
      complain(url, cause)
    }
    drop()
    urlIndex += 1
    let delay = portCheck.takeDelay() ?? TimeAmount(backoff.next())
    let timer = peer.eventLoop.scheduleTask(in: delay) {
      guard case .waiting = self.state else { return }
      self.state = .idle
      self.connect()
    }
    state = .waiting(timer)
    let isRerouted = returnStream != nil
    // Another failed attempt does not affect messages that take the peer's stream.
    guard wasOpen || !isRerouted else { return }
    loseQueue()
    if wasOpen, lane == .control { noteInactive(cause) }
    peer.handlers.unreachable(peer.id)
    guard isRerouted else { return }
    // Entries and proposals take the peer's stream from now on; those in flight may be lost.
    if lane == .entries { peer.handlers.connected(peer.id) }
    schedulePump()
  }

  private func noteFailure(at url: ServerURL, _ cause: String, dialError: (any Error)?) {
    let text = dialError.map(ConnectionErrorText.text) ?? cause
    peer.traffic.contact.withLock { $0.failure = text }
    let isRefused = dialError.map(PortCheck.isRefusal) ?? false
    if portCheck.noteFailure(at: url, isRefused: isRefused, of: peer.routes.urls),
      transport?.hasStream(with: peer.id) == false
    {
      peer.handlers.down(peer.id)
    }
  }

  private func complain(_ url: ServerURL, _ cause: String) {
    guard peer.logOnce.isNew("\(url) \(cause)") else { return }
    if cause.contains(ServerEvent.otherClusterError) {
      let fields: Logger.Metadata = [
        "remote-peer-id": "\(peer.id)", "url": "\(url)",
        "error": "\(ServerEvent.otherClusterError)", "detail": "\(cause)",
      ]
      return peer.logger.log(.rejectedByOtherCluster, fields)
    }
    peer.logger.warning(
      "failed to open a stream to a peer; retrying",
      metadata: ["remote-peer-id": "\(peer.id)", "url": "\(url)", "error": "\(cause)"]
    )
  }

  private func drop() {
    postponed = nil
    compression.withLock { $0 = CompressionPolicy(peer.configuration.compression) }
    greetingTimer?.cancel()
    greetingTimer = nil
    connection?.connection?.closeNow()
    connection = nil
  }

  /// Ends the link for good.
  func close() {
    peer.eventLoop.assertInEventLoop()
    if case .waiting(let timer) = state { timer.cancel() }
    if isOpen, lane == .control { peer.handlers.priority(peer.id, nil) }
    state = .closed
    queue.removeAll()
    drop()
  }

  // MARK: Events of the connection

  func received(_ message: UnsafeRawBufferPointer, on link: LinkConnection) {
    guard link === connection else { return }
    guard case .greeting = state else { return receivedBatch(message, on: link) }
    guard let greeting = try? Martletpb.PeerGreeting(decoding: message) else {
      failed(link.url, "cannot decode the peer's greeting")
      return
    }
    peerLevel = FeatureLevel(greeting.supportedLevel)
    if greeting.memberID == peer.id.rawValue {
      peer.traffic.contact.withLock { $0.noteGreeting(version: greeting.serverVersion) }
    }
    if let complaint = peer.metadata.complaint(about: greeting)
      ?? peer.configuration.levels.objection(to: peerLevel)
    {
      failed(link.url, complaint)
      return
    }
    greetingTimer?.cancel()
    greetingTimer = nil
    backoff.reset()
    portCheck.end()
    state = .open
    compression.withLock { $0.peerLevel = peerLevel }
    link.withRoundTrip { time in self.compression.withLock { $0.roundTrip = time } }
    peer.routes.prefer(link.url)
    pair()
    switch lane {
    case .control: noteActive(greeting)
    case .entries: peer.handlers.connected(peer.id)
    }
    if peer.logOnce.forget() || lane == .control {
      peer.logger.log(
        .streamOpened,
        [
          "remote-peer-id": "\(peer.id)", "url": "\(link.url)", "lane": "\(lane.rawValue)",
          "remote-peer-version": "\(greeting.serverVersion)",
        ]
      )
    }
    pump()
  }

  private func noteActive(_ greeting: Martletpb.PeerGreeting) {
    peer.traffic.opened()
    peer.handlers.offered(peer.id, FeatureLevel(greeting.offeredLevel))
    peer.handlers.priority(peer.id, Int(clamping: greeting.leaderPriority))
    peer.logger.log(.peerActive, ["peer-id": "\(peer.id)"])
    openSince.withLock { $0 = PeerTransport.now }
  }

  private func noteInactive(_ cause: String) {
    peer.handlers.offered(peer.id, nil)
    peer.handlers.priority(peer.id, nil)
    peer.traffic.closed()
    peer.logger.log(.peerInactive, ["peer-id": "\(peer.id)", "error": "\(cause)"])
    openSince.withLock { $0 = nil }
  }

  func ended(_ status: RPCStatus, on link: LinkConnection) {
    guard link === connection else { return }
    if status.code == .permissionDenied, status.message == PeerMetadata.removedText {
      peer.handlers.selfRemoved(peer.id)
    }
    failed(link.url, status.code == .unimplemented ? Self.etcdText : status.description)
  }

  func writable(on link: LinkConnection) {
    guard link === connection else { return }
    compression.withLock { $0.noteWritable(at: .now()) }
    pump()
  }

  func closed(_ link: LinkConnection) {
    guard link === connection else { return }
    connection = nil
    failed(link.url, "the connection was lost")
  }
}
