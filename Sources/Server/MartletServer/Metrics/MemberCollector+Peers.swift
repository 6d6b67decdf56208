import MartletBase
import MartletMember
import MartletMembership
import MartletPeer
import MartletPrometheus
import MartletServices
import Synchronization

// Metrics of the traffic between this member and the others.
extension MemberCollector {
  var peerFamilies: [MetricFamily] {
    let peers = member.local.peers.traffic
    let local = "\(member.memberID)"
    func to(_ value: (PeerTraffic) -> some MetricValue) -> [MetricSample] {
      peers.flatMap { value($0.traffic).labeled(["To": "\($0.peer)"]) }
    }
    func from(_ value: (PeerTraffic) -> some MetricValue) -> [MetricSample] {
      peers.flatMap { value($0.traffic).labeled(["From": "\($0.peer)"]) }
    }
    func pairs(_ value: (PeerTraffic) -> some MetricValue) -> [MetricSample] {
      peers.flatMap { value($0.traffic).labeled(["Local": local, "Remote": "\($0.peer)"]) }
    }
    let known = ([member.memberID] + member.local.others).flatMap {
      1.labeled(["Local": local, "Remote": "\($0)"])
    }
    var received = BucketHistogram(bounds: .doubling(from: 0.1, count: 10))
    for peer in peers { received.add(peer.traffic.snapshotReceiveTimes.withLock { $0 }) }
    return [
      .gauge("etcd_network_known_peers", known)
        .help("Always 1, for each member of the cluster."),
      .gauge("etcd_network_active_peers", pairs { $0.isActive.load(ordering: .relaxed) })
        .help("Whether the peer is connected (1 or 0)."),
      .gauge("martlet_peer_handshakes_failing", member.local.peers.handshakeFailures.count)
        .help("Number of connected peers to which a new TLS connection fails."),
      .counter(
        "etcd_network_disconnected_peers_total",
        pairs { $0.disconnects.load(ordering: .relaxed) }
      )
      .help("Number of times the connection to the peer was lost."),
      .counter("etcd_network_peer_sent_bytes_total", to { $0.sentBytes.load(ordering: .relaxed) })
        .help("Bytes of messages and snapshots sent to the peer."),
      .counter(
        "etcd_network_peer_received_bytes_total",
        from { $0.receivedBytes.load(ordering: .relaxed) }
      )
      .help("Bytes of messages and snapshots received from the peer."),
      .counter(
        "etcd_network_peer_sent_failures_total",
        to { $0.sendFailures.load(ordering: .relaxed) }
      )
      .help("Number of messages to the peer that were dropped before they were sent."),
      .counter(
        "etcd_network_peer_received_failures_total",
        from { $0.receiveFailures.load(ordering: .relaxed) }
      )
      .help("Number of messages from the peer that were malformed or dropped."),
      .histogram("etcd_network_peer_round_trip_time_seconds", to { $0.roundTrips.withLock { $0 } })
        .help("Round-trip time to the peer, measured every three seconds."),
      .gauge(
        "etcd_network_snapshot_send_inflights_total",
        to { $0.snapshotsSending.load(ordering: .relaxed) }
      )
      .help("Number of snapshots being sent to the peer."),
      .counter(
        "etcd_network_snapshot_send_success",
        to { $0.snapshotsSent.load(ordering: .relaxed) }
      )
      .help("Number of snapshots that the peer has accepted."),
      .counter(
        "etcd_network_snapshot_send_failures",
        to { $0.snapshotSendFailures.load(ordering: .relaxed) }
      )
      .help("Number of snapshots that could not be sent to the peer."),
      .histogram(
        "etcd_network_snapshot_send_total_duration_seconds",
        to { $0.snapshotSendTimes.withLock { $0 } }
      )
      .help("Time from the first byte of a snapshot to its verification by the peer."),
      .gauge(
        "etcd_network_snapshot_receive_inflights_total",
        from { $0.snapshotsReceiving.load(ordering: .relaxed) }
      )
      .help("Number of snapshots being received from the peer."),
      .counter(
        "etcd_network_snapshot_receive_success",
        from { $0.snapshotsReceived.load(ordering: .relaxed) }
      )
      .help("Number of snapshots accepted from the peer."),
      .counter(
        "etcd_network_snapshot_receive_failures",
        from { $0.snapshotReceiveFailures.load(ordering: .relaxed) }
      )
      .help("Number of snapshots from the peer that were interrupted or rejected."),
      .histogram(
        "etcd_network_snapshot_receive_total_duration_seconds",
        from { $0.snapshotReceiveTimes.withLock { $0 } }
      )
      .help("Time from the first byte of a snapshot to its verification."),
      .histogram("etcd_snap_db_save_total_duration_seconds", received)
        .help("Time from the first byte of a snapshot to its verification, for all peers."),
    ]
  }
}
