import Logging
import MartletBase
import MartletCompression
import MartletEvents
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletRaft
import MartletReplica
import NIOCore
import Synchronization

/// Serves the calls of peers. Confined to one event loop.
final class PeerCallService: PeerService, @unchecked Sendable {
  private unowned let transport: PeerTransport
  private let loop: RPCServerLoop
  /// The senders of the open streams of messages, each with its process and the `IncarnationRegistry.epoch` in which it was
  /// admitted.
  private var streams: [CallID: (from: MemberID, instance: UInt64, epoch: Int)] = [:]
  private var snapshots: [CallID: IncomingSnapshot] = [:]
  private lazy var decompressor = Decompressor()

  init(transport: PeerTransport, loop: RPCServerLoop) {
    self.transport = transport
    self.loop = loop
  }

  private var configuration: PeerConfiguration { transport.configuration }
  private var handlers: PeerHandlers { transport.handlers }

  // MARK: Callers

  /// Returns the member that calls, or nil after the call was refused.
  private func caller(_ call: ServerCall) -> MemberID? { admit(call)?.from }

  private func admit(_ call: ServerCall) -> (from: MemberID, epoch: Int)? {
    loop.eventLoop.assertInEventLoop()
    if let noteCaller = handlers.noteCaller {
      noteCaller(PeerAnnouncement.urls(of: call))
      call.finish(.unavailable("the member is not ready"))
      return nil
    }
    do throws(RPCStatus) {
      let from = try PeerMetadata.caller(of: call, configuration, isRemoved: handlers.isRemoved)
      try checkProcess(call, PeerMetadata.instance(of: call), transport.traffic(with: from))
      let incarnations = try IncarnationRegistry.table(of: call, from: from)
      let epoch: Int = try configuration.incarnations.admit(incarnations, wasDialed: false)
      transport.learn(PeerAnnouncement.urls(of: call), of: from)
      return (from, epoch)
    } catch {
      refuse(call, error)
      return nil
    }
  }

  /// Throws if the calling process is a copy of its member, or if its greeting was refused.
  private func checkProcess(
    _ call: ServerCall,
    _ instance: UInt64,
    _ traffic: PeerTraffic?
  ) throws(RPCStatus) {
    guard let traffic else { return }
    if let objection = traffic.contact.withLock({ $0.objection(toCaller: instance) }) {
      throw RPCStatus(.failedPrecondition, objection)
    }
    guard traffic.copies.withLock({ $0.isCopy(instance) }) else { return }
    let host = String(HostAndPort(call.peerAddress[...])?.host ?? "")
    traffic.copies.withLock { $0.noteRejection(of: host, now: PeerTransport.now) }
    throw CopyDetector.rejection
  }

  private func refuse(_ call: ServerCall, _ status: RPCStatus) {
    func shown(_ header: StaticString) -> String {
      String((call.header(named: header) ?? "unknown").prefix(Self.shownMax))
    }
    let from = shown("martlet-from")
    let cluster = shown("martlet-cluster")
    if transport.logOnce.isNew("\(from) \(status.message)") {
      var fields: Logger.Metadata = [
        "remote-peer-id": "\(from)", "remote-peer-cluster-id": "\(cluster)",
        "local-member-cluster-id": "\(configuration.clusterID)",
        "address": "\(call.peerAddress)", "error": "\(status.message)",
      ]
      if let other = UInt64(cluster, radix: 16), other != configuration.clusterID.rawValue {
        fields["detail"] = fields.removeValue(forKey: "error")
        transport.logger.log(.otherCluster, fields)
      } else if status.kind == .otherMember {
        transport.logger.log(.otherMember, fields)
      } else {
        transport.logger.warning(
          "rejected a call from a peer; similar calls are not logged",
          metadata: fields
        )
      }
    }
    call.finish(status)
  }

  /// The most characters of each piece of a refused caller's metadata that are logged.
  private static let shownMax = 32

  /// Ends the streams of members that have been removed. From any thread.
  func refuseRemoved() {
    loop.eventLoop.execute { [self] in
      for (id, stream) in streams where handlers.isRemoved(stream.from) {
        forgetStream(id)
        guard let call = loop.call(id) else { continue }
        refuse(call, RPCStatus(.permissionDenied, .callerRemoved))
      }
      loop.flush()
    }
  }

  // MARK: Messages

  func raftStreamStarted(_ call: ServerCall) {
    guard let (from, epoch) = admit(call) else { return }
    streams[call.id] = (from, PeerMetadata.instance(of: call), epoch)
    let greeting = Martletpb.PeerGreeting(
      clusterID: configuration.clusterID.rawValue,
      memberID: configuration.memberID.rawValue,
      protocolVersion: PeerConfiguration.protocolVersion,
      serverVersion: PeerContact.greetingVersion(configuration.serverVersion),
      supportedLevel: FeatureLevel.supported.number,
      offeredLevel: configuration.offeredLevel.number,
      leaderPriority: Int64(configuration.leaderPriority),
      instance: configuration.instance,
      holders: configuration.incarnations.table
    )
    call.send { greeting.encode(into: &$0) }
    transport.returnStreams.add(call, from: from)
    transport.peerHasConnected(from)
  }

  func raftStream(_ request: IncomingMessage<Martletpb.RaftBatch.View>, _ call: ServerCall) {
    loop.eventLoop.assertInEventLoop()
    guard let (from, instance, epoch) = streams[call.id] else { return }
    guard epoch == configuration.incarnations.epoch else {
      forgetStream(call.id)
      return call.finish(IncarnationRegistry.outdated)
    }
    let traffic = transport.traffic(with: from)
    do throws(RPCStatus) {
      try checkProcess(call, instance, traffic)
    } catch {
      forgetStream(call.id)
      return refuse(call, error)
    }
    traffic?.receivedBytes.add(request.bytes.count, ordering: .relaxed)
    do throws(RaftDecoder.Failure) {
      let own = configuration.memberID
      let messages: [RaftMessage]
      if request.view.messages.count == 0, !request.bytes.isEmpty {
        let bytes = request.bytes
        messages = try RaftDecoder.messages(
          compressed: bytes,
          with: decompressor,
          from: from,
          to: own
        )
      } else {
        messages = try RaftDecoder.messages(request.view, from: from, to: own)
      }
      transport.received(messages, from: from)
    } catch {
      traffic?.receiveFailures.add(1, ordering: .relaxed)
      forgetStream(call.id)
      refuse(call, RPCStatus(.invalidArgument, error.description))
    }
  }

  func raftStreamEnded(_ call: ServerCall) {
    forgetStream(call.id)
    call.finish(.ok)
  }

  func callCancelled(_ call: ServerCall) {
    forgetStream(call.id)
    snapshots.removeValue(forKey: call.id)?.abandon()
  }

  private func forgetStream(_ id: CallID) {
    loop.eventLoop.assertInEventLoop()
    guard let stream = streams.removeValue(forKey: id) else { return }
    transport.returnStreams.remove(id)
    transport.streamClosed(with: stream.from)
  }

  // MARK: Snapshots

  func snapshotStreamStarted(_ call: ServerCall) {
    guard let from = caller(call) else { return }
    snapshots[call.id] = IncomingSnapshot(
      from: from,
      storeBytes: PeerMetadata.storeBytes(of: call),
      transport: transport,
      loop: loop,
      call: call.id,
      ended: { [weak self] in self?.snapshots[call.id] = nil }
    )
  }

  func snapshotStream(
    _ request: IncomingMessage<Martletpb.SnapshotChunk.View>,
    _ call: ServerCall
  ) {
    guard let snapshot = snapshots[call.id] else { return }
    do throws(RPCStatus) {
      try snapshot.take(request.view)
    } catch {
      snapshots[call.id] = nil
      snapshot.abandon()
      refuse(call, error)
    }
  }

  func snapshotStreamEnded(_ call: ServerCall) {
    // `IncomingSnapshot` answers a complete snapshot by itself once it is verified.
    guard let snapshot = snapshots[call.id], !snapshot.isWhole else { return }
    snapshots[call.id] = nil
    snapshot.abandon()
    call.finish(RPCStatus(.invalidArgument, "the snapshot ended before its last chunk"))
  }

  // MARK: Calls with one answer

  func leaseRenew(
    _ request: IncomingMessage<Martletpb.LeaseRenewRequest.View>,
    _ call: ServerCall
  ) {
    answer(call, .init(request.view), handlers.requests.leaseRenew)
  }

  func leaseTimeToLive(
    _ request: IncomingMessage<Etcdserverpb.LeaseTimeToLiveRequest.View>,
    _ call: ServerCall
  ) {
    answer(call, .init(request.view), handlers.requests.leaseTimeToLive)
  }

  func memberPromote(
    _ request: IncomingMessage<Etcdserverpb.MemberPromoteRequest.View>,
    _ call: ServerCall
  ) {
    answer(call, .init(request.view), handlers.requests.memberPromote)
  }

  func clusterState(
    _ request: IncomingMessage<Martletpb.ClusterStateRequest.View>,
    _ call: ServerCall
  ) {
    // This is also answered to members that are about to join and have no ID yet.
    answer(call, .init(request.view), handlers.requests.clusterState, isPublic: true)
  }

  func hashAtIndex(
    _ request: IncomingMessage<Martletpb.HashAtIndexRequest.View>,
    _ call: ServerCall
  ) {
    answer(call, .init(request.view), handlers.requests.hashAtIndex)
  }

  func hashKV(_ request: IncomingMessage<Etcdserverpb.HashKVRequest.View>, _ call: ServerCall) {
    answer(call, .init(request.view), handlers.requests.hashKV)
  }

  func report(_ request: IncomingMessage<Martletpb.MemberReportRequest.View>, _ call: ServerCall) {
    answer(call, .init(request.view), handlers.requests.report)
  }

  func memberTop(_ request: IncomingMessage<Martletpb.TopRequest.View>, _ call: ServerCall) {
    answer(call, .init(request.view), handlers.requests.top)
  }

  func memberSlow(_ request: IncomingMessage<Martletpb.SlowRequest.View>, _ call: ServerCall) {
    answer(call, .init(request.view), handlers.requests.slow)
  }

  func memberLimits(
    _ request: IncomingMessage<Martletpb.ListLimitsRequest.View>,
    _ call: ServerCall
  ) {
    answer(call, .init(request.view), handlers.requests.limits)
  }

  func effectiveSettings(
    _ request: IncomingMessage<Martletpb.MemberSettingsRequest.View>,
    _ call: ServerCall
  ) {
    answer(call, .init(request.view), handlers.requests.settings)
  }

  func checkSetting(
    _ request: IncomingMessage<Martletpb.MemberSettingsRequest.View>,
    _ call: ServerCall
  ) {
    answer(call, .init(request.view), handlers.requests.checkSetting)
  }

  func appliedEntries(
    _ request: IncomingMessage<Martletpb.AppliedEntriesRequest.View>,
    _ call: ServerCall
  ) {
    answer(call, .init(request.view), handlers.requests.appliedEntries)
  }

  func issue(_ request: IncomingMessage<Martletpb.DelegatedRequest.View>, _ call: ServerCall) {
    answer(call, (.init(request.view), call.peerCommonName), handlers.requests.issue)
  }

  func fetchCredentials(
    _ request: IncomingMessage<Martletpb.MemberCredentialsRequest.View>,
    _ call: ServerCall
  ) {
    answer(call, (.init(request.view), call.peerCommonName), handlers.requests.credentials)
  }

  private func answer<Request: Sendable, Response: MartletProto.Message & Sendable>(
    _ call: ServerCall,
    _ request: Request,
    _ handler: PeerRequests.Answer<Request, Response>?,
    isPublic: Bool = false
  ) {
    let isAnonymous = isPublic && call.header(named: "martlet-from") == nil
    guard let from = isAnonymous ? MemberID.none : caller(call) else { return }
    guard let handler else {
      call.finish(.unimplemented("this member does not implement the method"))
      return
    }
    let loop = loop
    let id = call.id
    Task {
      let result: Result<Response, RPCStatus>
      do throws(RPCStatus) {
        result = .success(try await handler(request, from))
      } catch {
        result = .failure(error)
      }
      loop.eventLoop.execute {
        guard let call = loop.call(id) else { return }
        switch result {
        case .success(let response): call.respond { response.encode(into: &$0) }
        case .failure(let status): call.finish(status)
        }
        loop.flush()
      }
    }
  }
}
