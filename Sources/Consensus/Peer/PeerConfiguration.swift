package import MartletBase
package import MartletMembership
package import MartletReplica
package import NIOCore

/// Another member, and where it listens for its peers.
package struct PeerAddress: Sendable, Hashable {
  package var id: MemberID
  /// In the order in which they are tried; must not be empty for a member that is to be reached.
  package var urls: [ServerURL]

  package init(id: MemberID, urls: [ServerURL]) {
    self.id = id
    self.urls = urls
  }
}

/// A member's identity towards its peers, and the limits and times for their communication.
package struct PeerConfiguration: Sendable {
  package var clusterID: ClusterID
  package var memberID: MemberID
  /// The version of this build, which is sent to the other members.
  package var serverVersion: String
  /// See `ReplicaConfiguration.offeredLevel`.
  package var offeredLevel: FeatureLevel = .supported
  /// Shared by all copies of the configuration.
  package var incarnations = IncarnationRegistry()
  /// The peer URLs that the member was started with. It announces them besides those in its member table.
  package var advertisedURLs: [ServerURL] = []
  /// Distinguishes this process from one that runs on a copy of its data directory. It is never 0.
  package var instance = PeerConfiguration.processInstance
  /// See `ReplicaConfiguration.leaderPriority`.
  package var leaderPriority = 0
  /// Sizes the buffers of the peer port.
  let memory: MemoryPlan

  /// The most bytes and the most messages that may wait for one stream to a peer; further messages are
  /// dropped. There is room for all that Raft may have in flight.
  package var queuedBytesMax: Int
  package var queuedMessagesMax = 4096
  /// A batch is closed when it has this many bytes; one message always fits.
  package var batchBytesMax = 2 << 20
  /// The longest message that is accepted from a peer, in bytes. It must have room for the entry of the
  /// largest request, and more.
  package var messageBytesMax = 64 << 20
  /// The most bytes of received messages that may wait for the replica; further messages are dropped.
  package var receivedBytesMax: Int
  /// The most parts of a snapshot that may be under way unanswered, and the size of one.
  package var snapshotChunksMax = 4
  package var snapshotChunkBytes = 1 << 20
  /// How long a peer may take for one part of a snapshot. This only limits the wait for a hung disk: the
  /// connection's keepalive detects a peer that is gone.
  package var snapshotSilenceMax = TimeAmount.minutes(10)

  /// When entries and snapshots are compressed.
  package var compression = CompressionPolicy.Thresholds()

  /// The first and the longest wait after a lost or refused connection. The wait doubles with each
  /// attempt, and the actual one is drawn at random from its upper half.
  package var reconnectDelayMin = TimeAmount.milliseconds(50)
  /// A lone founder listens a little longer than this for the members of a cluster that it would replace.
  package var reconnectDelayMax = TimeAmount.milliseconds(500)
  package var connectTimeout = TimeAmount.seconds(3)
  /// How long a connection may be silent before it is pinged.
  package var keepaliveInterval = TimeAmount.seconds(2)
  /// How long the answer to a ping may take, on connections that this member has opened and on those
  /// that it has accepted.
  package var keepaliveTimeout = TimeAmount.seconds(5)
  package var listeningKeepaliveTimeout = TimeAmount.seconds(5)
  /// Whether several processes may listen on the peer port (SO_REUSEPORT).
  package var reusesPort = false
  /// See `RPCClientConfiguration.sourceAddress`.
  package var sourceAddress: String?

  package init(
    clusterID: ClusterID,
    memberID: MemberID,
    serverVersion: String,
    memory: MemoryPlan = .unlimited
  ) {
    self.clusterID = clusterID
    self.memberID = memberID
    self.serverVersion = serverVersion
    self.memory = memory
    queuedBytesMax = memory.peerQueueBytesMax
    receivedBytesMax = memory.peerReceivedBytesMax
  }

  package static let processInstance = UInt64.random(in: 1 ... .max)

  /// The version of the protocol between members. Members with different versions refuse each other.
  package static let protocolVersion: UInt64 = 1
}
