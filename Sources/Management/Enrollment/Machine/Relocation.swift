import Logging
import MartletBase
package import MartletConfiguration
import MartletInternalProto
package import MartletMember
import MartletMembership
package import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads
import Synchronization

/// Compares the member list with the peer URLs that this member was started with. Thread-safe.
///
/// The member has moved if a peer has reached it at a URL that the list lacks, and no process with its ID responds at the
/// listed ones. The second condition protects the original of a copied directory, and a URL of a relay that an operator has
/// listed on purpose. A managed member or a pod then corrects the list; any other reports it.
package final class Relocation: Sendable {
  private let member: LocalMember
  private let tls: PeerTLS?
  private let advertised: [ServerURL]
  private let mayCorrect: Bool
  private let hasMoved = Atomic(false)

  private static let interval = Duration.milliseconds(500)
  private static let reportInterval = Duration.seconds(2)
  private static let timeout = Duration.seconds(3)

  package init(_ member: LocalMember, _ configuration: ResolvedConfiguration, tls: PeerTLS?) {
    self.member = member
    self.tls = tls
    advertised = member.peers.configuration.advertisedURLs
    mayCorrect = configuration.source.managed != nil || configuration.source.runsInPod
  }

  /// The member's peer URLs if an operator must put them into the member list; otherwise empty.
  package var unlistedURLs: [String] {
    guard !isListed, hasMoved.load(ordering: .relaxed) || reportsWithoutPeers else { return [] }
    return advertised.map(\.description)
  }

  /// The only member has no peer that could reach it. If it may correct the list, `FirstStart` has done so.
  private var reportsWithoutPeers: Bool {
    !mayCorrect && member.status.role.mayContactPeers && member.others.isEmpty
      && member.status.hasLeader
  }

  private var listed: [String] { member.status.memberList[member.memberID]?.peerURLs ?? [] }

  private var isListed: Bool { advertised.map(\.description).allSatisfy(listed.contains) }

  /// The background job.
  package func run() async {
    guard !advertised.isEmpty, member.status.role.mayContactPeers else { return }
    // Only at the start: later, an operator may list the URL to which the member is about to move.
    var corrects = mayCorrect
    var examined: [String] = []
    while await Task.waitForTick(every: corrects ? Self.interval : Self.reportInterval) {
      guard corrects || listed != examined, member.status.hasLeader else { continue }
      if corrects, await !member.waitUntilUpToDate() { continue }
      let urls = listed
      if isListed {
        hasMoved.store(false, ordering: .relaxed)
      } else if await !isReachedElsewhere() {
        continue
      } else if await responds(atAnyOf: urls) {
        hasMoved.store(false, ordering: .relaxed)
      } else if corrects {
        await correctList()
      } else {
        report()
      }
      corrects = false
      examined = urls
    }
  }

  private func isReachedElsewhere() async -> Bool {
    if reportsWithoutPeers { return true }
    for id in member.others where member.peers.connectedSince(id) != nil {
      let state = try? await member.peers.call(id, timeout: Self.timeout) {
        (peer, options) async throws(RPCError) in
        try await peer.clusterState(Martletpb.ClusterStateRequest(), options: options)
      }
      let own = member.memberID.rawValue
      if state?.locations.contains(where: { $0.memberID == own }) == true { return true }
    }
    return false
  }

  /// Two processes have this member's IDs but do not count: a copy that waits to be accepted, and one of another lineage.
  private func responds(atAnyOf urls: [String]) async -> Bool {
    let lineage: UInt64 = member.peers.configuration.incarnations.table.presumedLineage
    // A claim without an address changes nothing, and makes the response include the lineage.
    let request = Martletpb.ClusterStateRequest(
      clusterID: member.clusterID.rawValue,
      lineage: lineage,
      claim: .init(memberID: member.memberID.rawValue)
    )
    for url in urls.compactMap({ try? ServerURL($0) }) {
      let state = try? await PeerTransport.clusterState(
        at: url,
        request,
        tls: tls?.client,
        from: member.peers.configuration.sourceAddress,
        timeout: Self.timeout
      )
      if let report = state?.incarnationReport,
        report.mayBeCopy || report.incarnations?.presumedLineage != lineage
      {
        continue
      }
      if state?.clusterID == member.clusterID.rawValue, state?.memberID == member.memberID.rawValue
      {
        return true
      }
    }
    return false
  }

  private func correctList() async {
    let id = member.memberID
    let url = advertised[0]
    repeat {
      switch PeerURLCorrection(of: id, movedTo: url, in: member.status.memberList) {
      case .unnecessary:
        let fields: Logger.Metadata = ["peer-url": "\(url)"]
        return member.logger.notice(
          "updated this member's peer URL in the member list",
          metadata: fields
        )
      case .update(let text):
        await member.tasks.attempt("updating the peer URL") {
          try await member.change(MembershipChange(.update(peerURLs: [text]), id))
        }
      case .pending:
        break
      }
    } while await Task.pause(for: Self.interval)
  }

  private func report() {
    hasMoved.store(true, ordering: .relaxed)
    let urls = advertised.map(\.description).joined(separator: ",")
    member.logger.warning(
      "the member list has another peer URL for this member",
      metadata: [
        "fix":
          "martletctl member update \(member.memberID) --peer-urls \(ShellText.value(urls, or: "URLS"))"
      ]
    )
  }
}
