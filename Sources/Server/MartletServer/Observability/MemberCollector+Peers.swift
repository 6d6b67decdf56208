import MartletBase
import MartletMembership
import MartletPeer
import MartletPrometheus
import Synchronization

// Metrics of the traffic between this member and the others.
extension MemberCollector {
  var peerFamilies: [MetricFamily] {
    let peers = member.peers.traffic
    let local = MetricLabel("Local", "\(member.memberID)")
    func family(
      _ definition: MetricCatalog.Definition,
      _ labels: (MemberID) -> [MetricLabel],
      _ value: (PeerTraffic) -> Int
    ) -> MetricFamily {
      MetricFamily(
        definition,
        peers.map { MetricSample(.number(Double(value($0.traffic))), labels($0.peer)) }
      )
    }
    func times(
      _ definition: MetricCatalog.Definition,
      _ labels: (MemberID) -> [MetricLabel],
      _ histogram: (PeerTraffic) -> BucketHistogram
    ) -> MetricFamily {
      MetricFamily(
        definition,
        peers.map { MetricSample(.histogram(histogram($0.traffic)), labels($0.peer)) }
      )
    }
    let to: (MemberID) -> [MetricLabel] = { [MetricLabel("To", "\($0)")] }
    let from: (MemberID) -> [MetricLabel] = { [MetricLabel("From", "\($0)")] }
    let others = member.status.memberList.members.filter { $0.id != member.memberID }
    var received = BucketHistogram(bounds: MetricCatalog.snapshotFileTimes.bounds)
    for peer in peers { received.add(peer.traffic.snapshotReceiveTimes.withLock { $0 }) }
    let both: (MemberID) -> [MetricLabel] = { [local, MetricLabel("Remote", "\($0)")] }
    return [
      MetricFamily(
        MetricCatalog.knownPeers,
        others.map { MetricSample(.number(1), both($0.id)) }
      ),
      MetricFamily(MetricCatalog.snapshotFileTimes, [MetricSample(.histogram(received))]),
      family(MetricCatalog.activePeers, both) { $0.isActive.load(ordering: .relaxed) ? 1 : 0 },
      family(MetricCatalog.disconnectedPeers, both) { $0.disconnects.load(ordering: .relaxed) },
      family(MetricCatalog.peerBytesSent, to) { $0.sentBytes.load(ordering: .relaxed) },
      family(MetricCatalog.peerBytesReceived, from) { $0.receivedBytes.load(ordering: .relaxed) },
      family(MetricCatalog.peerSendFailures, to) { $0.sendFailures.load(ordering: .relaxed) },
      family(MetricCatalog.peerReceiveFailures, from) {
        $0.receiveFailures.load(ordering: .relaxed)
      },
      times(MetricCatalog.peerRoundTrips, to) { $0.roundTrips.withLock { $0 } },
      family(MetricCatalog.snapshotsSending, to) { $0.snapshotsSending.load(ordering: .relaxed) },
      family(MetricCatalog.snapshotsSent, to) { $0.snapshotsSent.load(ordering: .relaxed) },
      family(MetricCatalog.snapshotSendFailures, to) {
        $0.snapshotSendFailures.load(ordering: .relaxed)
      },
      times(MetricCatalog.snapshotSendTimes, to) { $0.snapshotSendTimes.withLock { $0 } },
      family(MetricCatalog.snapshotsReceiving, from) {
        $0.snapshotsReceiving.load(ordering: .relaxed)
      },
      family(MetricCatalog.snapshotsReceived, from) {
        $0.snapshotsReceived.load(ordering: .relaxed)
      },
      family(MetricCatalog.snapshotReceiveFailures, from) {
        $0.snapshotReceiveFailures.load(ordering: .relaxed)
      },
      times(MetricCatalog.snapshotReceiveTimes, from) { $0.snapshotReceiveTimes.withLock { $0 } },
    ]
  }
}
