import MartletBase
import MartletHTTP2
import MartletProto
import MartletRPC
import MartletRPCServer
import NIOCore

/// Handles the LeaseKeepAlive streams of all clients. Those of the same identity share one stream to
/// the server, and renewals of the same lease that wait at the same time share one request. Confined to
/// the event loop.
final class RenewalHub {
  private let upstream: Upstream
  private var groups: [CallIdentity: RenewalGroup] = [:]
  private var members: [CallID: RenewalGroup] = [:]

  init(upstream: Upstream) {
    self.upstream = upstream
  }

  func start(_ call: ServerCall) {
    let identity = CallIdentity(call)
    let group =
      groups[identity]
      ?? RenewalGroup(upstream: upstream, identity: identity) { [unowned self] in leave($0) }
    groups[identity] = group
    members[call.id] = group
    group.join(call)
    call.sendHeaders()
  }

  func receive(_ request: Etcdserverpb.LeaseKeepAliveRequest, _ call: ServerCall) {
    members[call.id]?.renew(request.id, for: call)
  }

  func halfClose(_ call: ServerCall) {
    guard let group = members[call.id] else { return }
    group.halfClose(call)
  }

  func cancel(_ call: ServerCall) {
    leave(call)
  }

  private func leave(_ call: ServerCall) {
    guard let group = members.removeValue(forKey: call.id) else { return }
    group.leave(call)
    guard group.isEmpty else { return }
    group.close()
    groups[group.identity] = nil
  }
}

/// The LeaseKeepAlive streams of one identity.
private final class RenewalGroup: UpstreamSink {
  private struct Member {
    let call: ServerCall
    var pending = 0
    var isHalfClosed = false
  }

  /// The most unanswered renewals of one client.
  private static let pendingMax = 16_384
  /// More than this many are accepted only while memory is free.
  private static let uncheckedPendingMax: Int = 64
  private static let patienceMin: TimeAmount = .seconds(1)
  private static let path = "/etcdserverpb.Lease/LeaseKeepAlive"
  private var backoff: Backoff = Upstream.streamBackoff

  let identity: CallIdentity
  private let upstream: Upstream
  private var stream: UpstreamCall?
  private var members: [CallID: Member] = [:]
  /// The calls that wait for the renewal of each lease.
  private var waiting: [Int64: [CallID]] = [:]
  /// Since when renewals have waited without any response, and after how long the next one replaces the stream.
  private var silentSince: NIODeadline = .now()
  private var patience: TimeAmount = patienceMin
  private var isClosed = false
  /// Called for each client's call that the proxy ends.
  private let onEnd: (ServerCall) -> Void

  init(
    upstream: Upstream,
    identity: CallIdentity,
    onEnd: @escaping (ServerCall) -> Void
  ) {
    self.upstream = upstream
    self.identity = identity
    self.onEnd = onEnd
  }

  var isEmpty: Bool { members.isEmpty }

  func join(_ call: ServerCall) {
    members[call.id] = Member(call: call)
  }

  func leave(_ call: ServerCall) {
    members[call.id] = nil
  }

  func close() {
    isClosed = true
    stream?.cancel()
    stream = nil
  }

  func renew(_ lease: Int64, for call: ServerCall) {
    guard var member = members[call.id] else { return }
    guard member.pending < Self.pendingMax,
      member.pending < Self.uncheckedPendingMax || upstream.memory.hasRoom(for: 0)
    else {
      finish(call, RPCStatus(.resourceExhausted, "etcdserver: too many requests"))
      return
    }
    member.pending += 1
    members[call.id] = member
    let isInFlight = waiting[lease] != nil
    if waiting.isEmpty { silentSince = .now() }
    // A load balancer may keep the stream at a member that hangs, and send the health checks to others.
    if .now() > silentSince + patience {
      stream.take()?.cancel()
      silentSince = .now()
      patience = patience * 2
    }
    waiting[lease, default: []].append(call.id)
    if stream == nil {
      open()
    } else if !isInFlight {
      send(lease)
    }
  }

  func halfClose(_ call: ServerCall) {
    members[call.id]?.isHalfClosed = true
    finishIfDone(call.id)
  }

  /// Opens a stream to the server, and sends all renewals that are waited for.
  private func open() {
    let headers = upstream.headers(Self.path, metadata: upstream.forwarding(identity.metadata))
    let call = UpstreamCall(headers: headers, sink: self)
    stream = call
    upstream.start(call)
    for lease in waiting.keys.sorted() { send(lease) }
  }

  private func send(_ lease: Int64) {
    stream?.send(SharedBytes(encoding: Etcdserverpb.LeaseKeepAliveRequest(id: lease)))
  }

  func upstreamReceived(_ message: UnsafeRawBufferPointer) {
    backoff.reset()
    silentSince = .now()
    patience = Self.patienceMin
    guard let answer = try? Etcdserverpb.LeaseKeepAliveResponse(decoding: message) else { return }
    let bytes = SharedBytes(copying: message)
    for id in waiting.removeValue(forKey: answer.id) ?? [] {
      guard var member = members[id] else { continue }
      member.pending -= 1
      members[id] = member
      member.call.send(message: bytes)
      finishIfDone(id)
    }
  }

  private func finishIfDone(_ id: CallID) {
    guard let member = members[id], member.isHalfClosed, member.pending == 0 else { return }
    finish(member.call, .ok)
  }

  private func finish(_ call: ServerCall, _ status: RPCStatus) {
    call.finish(status)
    onEnd(call)
  }

  func upstreamEnded(_ end: CallEnd) {
    stream = nil
    guard !isClosed else { return }
    // Renewing a lease twice does no harm, so the renewals are sent again when the stream was lost.
    if identity.resumes(after: end.status), end.mayHaveBeenProcessed {
      guard !waiting.isEmpty else { return }
      upstream.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(backoff.next())) {
        [weak self] in
        guard let self, self.stream == nil, !self.waiting.isEmpty, !self.isClosed else { return }
        self.open()
      }
      return
    }
    waiting = [:]
    let calls = members.values.map(\.call)
    for call in calls { finish(call, end.streamStatus) }
  }
}
