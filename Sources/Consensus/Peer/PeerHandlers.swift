package import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
package import MartletRPC
package import MartletRaft
package import MartletReplica

/// The callbacks that handle what peers send. All of them may be called on any thread. Apart from the
/// `async` ones, they must be quick. While they run, only `received` may call back into the transport.
package struct PeerHandlers: Sendable {
  /// Messages of one peer, for Raft, on an event loop that does nothing else but exchange messages. `bytes` is their size: the receiver calls
  /// `PeerTransport.took(bytes:)` with it when it has handled them.
  package var received: @Sendable (_ messages: [RaftMessage], _ bytes: Int) -> Void

  /// A message with entries for this peer was lost, or the connection to it. Raft has to be told, so
  /// that it probes the peer.
  package var unreachable: @Sendable (MemberID) -> Void

  /// A stream for entries and proposals to this peer is open. If it replaces an earlier one, messages
  /// in flight on that may be lost. Called before anything is sent on the new stream.
  package var connected: @Sendable (MemberID) -> Void

  /// Raft wants the member `message.to` to get a snapshot. Called on the thread that calls `send`. The
  /// handler must have the snapshot sent with `PeerTransport.sendSnapshot` and the outcome reported to
  /// Raft.
  package var snapshotWanted: @Sendable (_ message: RaftMessage) -> Void

  /// A peer begins to send a snapshot, which `message` describes, of at most `bytesMax` bytes before
  /// compression. `storeBytes` is the space that it takes on the peer's disk, if the peer says. Returns nil to refuse it.
  package var makeSnapshotReceiver:
    @Sendable (_ message: RaftMessage, _ bytesMax: UInt64, _ storeBytes: UInt64?) ->
      (any SnapshotReceiver)?

  /// Whether the member was removed from the cluster, so that its calls are refused.
  package var isRemoved: @Sendable (MemberID) -> Bool

  /// A peer says that this member itself was removed.
  package var selfRemoved: @Sendable (_ by: MemberID) -> Void

  /// A peer is connected to another process with this member's ID, and keeps rejecting this one.
  package var selfIsCopy: @Sendable () -> Void = {}

  /// A peer says that another data directory has taken this member's place.
  package var selfIsReplaced: @Sendable () -> Void = {}

  /// A peer has said how far it has applied the log: in a heartbeat or its response, or else in the response to a probe. It is
  /// called even if the replica takes no more messages.
  package var applied: @Sendable (MemberID, LogIndex, _ isProbe: Bool) -> Void = { _, _, _ in }

  /// The round trips to a peer are slow, while its own to the peers in `near` are fast. Repeated with each probe.
  package var distant: @Sendable (MemberID, _ near: [MemberID]) -> Void = { _, _ in }

  /// A peer's clock differs by more than a second from this member's. Repeated while it lasts.
  package var clockDrifts: @Sendable (MemberID, ClockDrift) -> Void = { _, _ in }

  /// The cluster's feature level, as far as this member has applied the log.
  package var clusterLevel: @Sendable () -> FeatureLevel = { .supported }

  /// The feature level that a peer offers, when a connection to it is open; nil when that connection is lost.
  package var offered: @Sendable (MemberID, FeatureLevel?) -> Void = { _, _ in }

  /// A peer's leader priority, when a connection to it is open; nil when that connection is lost.
  package var priority: @Sendable (MemberID, Int?) -> Void = { _, _ in }

  /// The last known memory limits of all peers, in bytes, whenever one has changed. That of a peer that is down stays until it is removed.
  package var memoryLimits: @Sendable ([MemberID: Int]) -> Void = { _ in }

  /// All streams to and from a peer have closed, and afterwards all of its URLs have refused a connection. Its process has
  /// probably ended.
  package var down: @Sendable (MemberID) -> Void = { _ in }

  /// Peers cannot connect to this member's port, and reach it only over its own connections. Their calls
  /// fail, so this member should not lead. Repeated while it lasts.
  package var portUnreachable: @Sendable () -> Void = {}

  /// If set, every call is rejected, and the peer URLs of its sender are passed here.
  package var noteCaller: (@Sendable ([ServerURL]) -> Void)?

  package var requests = PeerRequests()

  package init(
    received: @escaping @Sendable ([RaftMessage], Int) -> Void,
    unreachable: @escaping @Sendable (MemberID) -> Void,
    connected: @escaping @Sendable (MemberID) -> Void = { _ in },
    snapshotWanted: @escaping @Sendable (RaftMessage) -> Void = { _ in },
    makeSnapshotReceiver:
      @escaping @Sendable (RaftMessage, UInt64, UInt64?) -> (any SnapshotReceiver)? = {
        _,
        _,
        _ in nil
      },
    isRemoved: @escaping @Sendable (MemberID) -> Bool = { _ in false },
    selfRemoved: @escaping @Sendable (MemberID) -> Void = { _ in }
  ) {
    self.received = received
    self.unreachable = unreachable
    self.connected = connected
    self.snapshotWanted = snapshotWanted
    self.makeSnapshotReceiver = makeSnapshotReceiver
    self.isRemoved = isRemoved
    self.selfRemoved = selfRemoved
  }
}

/// The status with which a call of a peer is refused.
package typealias PeerRefusal = RPCStatus

/// The functions that answer the calls of peers; a call is answered with `Unimplemented` if its
/// function is nil. A status that is thrown becomes the caller's `RPCError.status`.
package struct PeerRequests: Sendable {
  package typealias Answer<Request, Response> =
    @Sendable (_ request: Request, _ from: MemberID) async throws(PeerRefusal) -> Response

  package var leaseRenew: Answer<Martletpb.LeaseRenewRequest, Martletpb.LeaseRenewResponse>?
  package var leaseTimeToLive:
    Answer<Etcdserverpb.LeaseTimeToLiveRequest, Etcdserverpb.LeaseTimeToLiveResponse>?
  package var memberPromote:
    Answer<Etcdserverpb.MemberPromoteRequest, Etcdserverpb.MemberPromoteResponse>?
  /// Also called for servers that are not members yet; `from` is then `.none`.
  package var clusterState: Answer<Martletpb.ClusterStateRequest, Martletpb.ClusterStateResponse>?
  package var hashAtIndex: Answer<Martletpb.HashAtIndexRequest, Martletpb.HashAtIndexResponse>?
  package var hashKV: Answer<Etcdserverpb.HashKVRequest, Etcdserverpb.HashKVResponse>?
  package var report: Answer<Martletpb.MemberReportRequest, Martletpb.MemberReport>?
  package var top: Answer<Martletpb.TopRequest, Martletpb.TopResponse>?
  package var slow: Answer<Martletpb.SlowRequest, Martletpb.SlowResponse>?
  package var limits: Answer<Martletpb.ListLimitsRequest, Martletpb.ListLimitsResponse>?
  package var settings: Answer<Martletpb.MemberSettingsRequest, Martletpb.MemberSettings>?
  package var checkSetting: Answer<Martletpb.MemberSettingsRequest, Martletpb.CheckSettingResponse>?
  package var appliedEntries:
    Answer<Martletpb.AppliedEntriesRequest, Martletpb.AppliedEntriesResponse>?
  /// This request and the next come with the common name of the caller's certificate.
  package var issue: Answer<(Martletpb.DelegatedRequest, String?), Martletpb.DelegatedResponse>?
  package var credentials:
    Answer<(Martletpb.MemberCredentialsRequest, String?), Martletpb.MemberCredentials>?

  package init() {}
}

/// Receives one snapshot, part by part. The functions are called one after the other. An error that
/// they throw ends the stream, and its description is sent to the sender.
package protocol SnapshotReceiver: AnyObject, Sendable {
  /// The next part; parts come in order, without gaps, and as the sender made them.
  func receive(_ data: [UInt8]) async throws

  /// All parts were received. Verifies them, and hands the message to Raft; returns when the sender
  /// may consider its work done.
  func finish(sha256: [UInt8]) async throws

  /// The snapshot will not be completed, and nothing else will be called.
  func abandon()
}
