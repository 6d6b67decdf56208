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
  // Sendable so that a reference can be passed to the event loop; everything is used only there.

  /// What a stream carries.
  enum Lane: String {
    /// Appends, and proposals for the leader.
    case entries
    /// Heartbeats, votes and answers, which must never wait behind a long message.
    case control

    init(_ message: RaftMessage) {
      switch message.kind {
      case .app: self = .entries
      case .propose: self = .entries
      default: self = .control
      }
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

  /// The callbacks of a link to its owner, called on the event loop.
  struct Events {
    var opened: (Lane, _ offered: FeatureLevel) -> Void
    var lost: (Lane, _ cause: String) -> Void
    /// A message for the peer was dropped, or messages in flight are lost.
    var dropped: () -> Void
    /// Entries and proposals take the peer's stream from now on; those in flight may be lost.
    var rerouted: () -> Void
    /// The peer has sent messages as responses; see `ReturnStreams`.
    var received: ([RaftMessage]) -> Void
    var selfRemoved: () -> Void
  }

  let lane: Lane
  private let address: PeerAddress
  private let routes: PeerRoutes
  private let announcement: PeerAnnouncement
  private let returnStreams: ReturnStreams
  private let configuration: PeerConfiguration
  private let tls: PeerTLS?
  private let metadata: PeerMetadata
  private let logOnce: LogOnce<String>
  private let traffic: PeerTraffic
  private let logger: Logger
  private let eventLoop: any EventLoop
  private let events: Events
  private var state = State.idle
  private var backoff: Backoff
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

  init(
    _ lane: Lane,
    to address: PeerAddress,
    routes: PeerRoutes,
    transport: PeerTransport,
    logOnce: LogOnce<String>,
    traffic: PeerTraffic,
    eventLoop: any EventLoop,
    events: Events
  ) {
    self.lane = lane
    self.address = address
    self.routes = routes
    announcement = transport.announcement
    returnStreams = transport.returnStreams
    let configuration = transport.configuration
    self.configuration = configuration
    tls = transport.tls
    self.logOnce = logOnce
    self.traffic = traffic
    logger = transport.logger
    self.eventLoop = eventLoop
    self.events = events
    metadata = PeerMetadata(
      clusterID: configuration.clusterID,
      from: configuration.memberID,
      to: address.id,
      serverVersion: configuration.serverVersion
    )
    backoff = Backoff(
      min: .nanoseconds(max(1, configuration.reconnectDelayMin.nanoseconds)),
      max: .nanoseconds(configuration.reconnectDelayMax.nanoseconds)
    )
    queue = OutboundQueue(
      messagesMax: configuration.queuedMessagesMax,
      bytesMax: configuration.queuedBytesMax
    )
  }

  // MARK: Sending

  /// Queues a message, which `pump` sends.
  func enqueue(_ message: RaftMessage) {
    switch state {
    case .open:
      if message.mayWait, postpone(message) { return }
      if message.kind == postponed?.message.kind { postponed = nil }
      if !queue.append(message) { dropped(message) }
    case _ where returnStream != nil:
      if !queue.append(message) { dropped(message) }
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
    seriesEnd = now + configuration.coalescingDelay
    guard isInSeries else { return false }
    postponed = (message, postponed?.due ?? seriesEnd)
    setTimer()
    return true
  }

  private func setTimer() {
    guard !isTimerSet, let postponed else { return }
    isTimerSet = true
    eventLoop.scheduleTask(deadline: postponed.due) {
      self.isTimerSet = false
      guard let (message, due) = self.postponed else { return }
      // The timer may have been set for an earlier message.
      guard due <= .now() else { return self.setTimer() }
      self.postponed = nil
      if !self.queue.append(message) { self.dropped(message) }
      self.pump()
    }
  }

  private func keepForLater(_ message: RaftMessage) {
    // Proposals wait as long as there is room. Unlike Raft's other messages they are not soon replaced
    // by newer ones, and the leader accepts only those that are meant for its term.
    if message.kind != .propose, queue.count >= Self.unconnectedMessagesMax {
      loseQueue()
      if lane == .entries { events.dropped() }
    }
    if !queue.append(message) { dropped(message) }
  }

  /// Drops all messages but proposals, since Raft sends such messages again.
  private func loseQueue() {
    let count = queue.count
    queue.keepProposals()
    traffic.sendFailures.add(count - queue.count, ordering: .relaxed)
  }

  private func dropped(_ message: RaftMessage) {
    traffic.sendFailures.add(1, ordering: .relaxed)
    if message.kind == .app { events.dropped() }
  }

  /// Sends waiting messages as long as the stream is writable.
  func pump() {
    // The cluster's level may have risen since the greeting.
    let objection = configuration.levels.objection(to: peerLevel)
    if let stream = returnStream {
      return objection == nil ? pump(into: stream) : queue.removeAll()
    }
    guard case .open = state, let link = connection, let connection = link.connection,
      let call = link.call
    else { return }
    if let objection { return failed(link.url, objection) }
    var didSend = false
    while !queue.isEmpty, connection.isWritable(call) {
      var encoder = RaftEncoder(queue.takeBatch(bytesMax: configuration.batchBytesMax))
      connection.beginMessage(call, length: encoder.length)
      traffic.sentBytes.add(encoder.length, ordering: .relaxed)
      var large: SharedBytes?
      repeat {
        connection.sendPart(call) { large = encoder.write(into: &$0) }
        if let large { connection.sendPart(call, large) }
      } while large != nil
      didSend = true
    }
    if didSend { connection.flush() }
  }

  // MARK: The way back

  /// The peer's stream, if messages have to take it because this link has none.
  private var returnStream: ReturnStreams.Stream? {
    switch state {
    case .open, .closed: return nil
    case .idle, .connecting, .greeting, .waiting:
      guard let stream = returnStreams[address.id, lane], stream.isPaired else { return nil }
      return stream
    }
  }

  /// Pairs this link's stream with the peer's, if both exist.
  func pair() {
    guard let connection, let stream = returnStreams[address.id, lane] else { return }
    connection.isPaired = true
    if case .open = state { stream.isPaired = true }
  }

  private func pump(into stream: ReturnStreams.Stream) {
    guard !queue.isEmpty, stream.call.isActive else { return }
    while !queue.isEmpty, stream.call.isWritable {
      let bytes = stream.send(queue.takeBatch(bytesMax: configuration.batchBytesMax))
      traffic.sentBytes.add(bytes, ordering: .relaxed)
    }
    if !queue.isEmpty { stream.call.whenWritable { [weak self] _ in self?.schedulePump() } }
    stream.call.loop.flush()
  }

  private func schedulePump() {
    eventLoop.execute { self.pump() }
  }

  private func receivedBatch(_ bytes: UnsafeRawBufferPointer, on link: LinkConnection) {
    guard link.isPaired, configuration.levels.objection(to: peerLevel) == nil else { return }
    traffic.receivedBytes.add(bytes.count, ordering: .relaxed)
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    do {
      let batch = try Martletpb.RaftBatch.View(decoding: bytes, in: arena)
      events.received(try RaftDecoder.messages(batch, from: address.id, to: configuration.memberID))
    } catch {
      traffic.receiveFailures.add(1, ordering: .relaxed)
      failed(link.url, "invalid message from the peer: \(error)")
    }
  }

  // MARK: Connecting

  /// Begins to connect, unless the link is connected or connecting. `isUrgent` means that the peer has
  /// just shown that it is there, and ends the wait before the next attempt.
  func connect(isUrgent: Bool = false) {
    switch state {
    case .idle:
      break
    case .waiting(let timer) where isUrgent:
      timer.cancel()
      backoff.reset()
    case .waiting, .connecting, .greeting, .open, .closed:
      return
    }
    let urls = routes.urls
    guard !urls.isEmpty else { return }
    let url = urls[urlIndex % urls.count]
    var rpc: RPCClientConfiguration
    do {
      rpc = try configuration.client(for: url, tls: tls)
    } catch {
      failed(url, "\(error)")
      return
    }
    rpc.messageBytesMax = configuration.messageBytesMax
    state = .connecting
    attempt += 1
    let (attempt, link) = (attempt, LinkConnection(owner: self, url: url))
    ClientLoopConnection.connect(
      to: RPCAddress(url),
      on: eventLoop,
      configuration: rpc,
      delegate: link
    ).hop(to: eventLoop).assumeIsolated().whenComplete { result in
      switch result {
      case .success(let connection):
        link.hold(connection)
        self.connected(link, connection, attempt)
      case .failure(let error):
        guard attempt == self.attempt, case .connecting = self.state else { return }
        self.failed(url, Self.text(of: error))
      }
    }
  }

  private static func text(of error: any Error) -> String {
    // The full description of NIO's error lists every address that was tried, and a place in NIO's
    // sources.
    guard let failure = error as? IOError else { return "\(error)" }
    return failure.description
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
        metadata: metadata.fields + announcement.fields + [("martlet-lane", lane.rawValue)]
      )
    )
    guard let call = connection.start(headers: headers, token: 0) else {
      connection.closeNow()
      failed(link.url, "the connection takes no calls")
      return
    }
    link.call = call
    self.connection = link
    state = .greeting
    pair()
    connection.flush()
    greetingTimer = eventLoop.scheduleTask(in: configuration.connectTimeout) {
      guard number == self.attempt, case .greeting = self.state else { return }
      self.failed(link.url, "it does not answer")
    }
  }

  private static let path = "/martletpb.Peer/RaftStream"
  /// The cause when the peer is a gRPC server that does not know the path.
  private static let etcdText =
    "it is not Martlet, but probably still etcd: all members of a cluster have to be Martlet"

  /// Ends the attempt or the stream at `url`; the next address is tried after a wait.
  private func failed(_ url: ServerURL, _ cause: String) {
    if case .closed = state { return }
    let wasOpen = if case .open = state { true } else { false }
    if wasOpen {
      logger.log(
        .streamLost,
        [
          "remote-peer-id": "\(address.id)", "url": "\(url)", "lane": "\(lane.rawValue)",
          "error": "\(cause)",
        ]
      )
    } else {
      complain(url, cause)
    }
    drop()
    urlIndex += 1
    let timer = eventLoop.scheduleTask(in: TimeAmount(backoff.next())) {
      guard case .waiting = self.state else { return }
      self.state = .idle
      self.connect()
    }
    state = .waiting(timer)
    let isRerouted = returnStream != nil
    // Another failed attempt does not affect messages that take the peer's stream.
    guard wasOpen || !isRerouted else { return }
    loseQueue()
    if wasOpen { events.lost(lane, cause) }
    events.dropped()
    guard isRerouted else { return }
    if lane == .entries { events.rerouted() }
    schedulePump()
  }

  private func complain(_ url: ServerURL, _ cause: String) {
    guard logOnce.isNew("\(url) \(cause)") else { return }
    if cause.contains(ServerEvent.otherClusterError) {
      let fields: Logger.Metadata = [
        "remote-peer-id": "\(address.id)", "url": "\(url)",
        "error": "\(ServerEvent.otherClusterError)", "detail": "\(cause)",
      ]
      return logger.log(.rejectedByOtherCluster, fields)
    }
    logger.warning(
      "no stream to a peer; trying on",
      metadata: ["remote-peer-id": "\(address.id)", "url": "\(url)", "error": "\(cause)"]
    )
  }

  private func drop() {
    postponed = nil
    greetingTimer?.cancel()
    greetingTimer = nil
    connection?.connection?.closeNow()
    connection = nil
  }

  /// Ends the link for good.
  func close() {
    if case .waiting(let timer) = state { timer.cancel() }
    state = .closed
    queue.removeAll()
    drop()
  }

  // MARK: Events of the connection

  func received(_ message: UnsafeRawBufferPointer, on link: LinkConnection) {
    guard link === connection else { return }
    guard case .greeting = state else { return receivedBatch(message, on: link) }
    guard let greeting = try? Martletpb.PeerGreeting(decoding: message) else {
      failed(link.url, "its greeting cannot be read")
      return
    }
    peerLevel = FeatureLevel(greeting.supportedLevel)
    if let complaint = metadata.complaint(about: greeting)
      ?? configuration.levels.objection(to: peerLevel)
    {
      failed(link.url, complaint)
      return
    }
    greetingTimer?.cancel()
    greetingTimer = nil
    backoff.reset()
    state = .open
    routes.prefer(link.url)
    pair()
    events.opened(lane, FeatureLevel(greeting.offeredLevel))
    if logOnce.forget() || lane == .control {
      logger.log(
        .streamOpened,
        [
          "remote-peer-id": "\(address.id)", "url": "\(link.url)", "lane": "\(lane.rawValue)",
          "remote-peer-version": "\(greeting.serverVersion)",
        ]
      )
    }
    pump()
  }

  func ended(_ status: RPCStatus, on link: LinkConnection) {
    guard link === connection else { return }
    if status.code == .permissionDenied, status.message == PeerMetadata.removedText {
      events.selfRemoved()
    }
    failed(link.url, status.code == .unimplemented ? Self.etcdText : status.description)
  }

  func writable(on link: LinkConnection) {
    if link === connection { pump() }
  }

  func closed(_ link: LinkConnection) {
    guard link === connection else { return }
    connection = nil
    failed(link.url, "the connection is lost")
  }
}
