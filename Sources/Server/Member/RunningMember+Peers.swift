import Logging
package import MartletBase
package import MartletConfiguration
import MartletEvents
import MartletFlags
package import MartletMembership
import MartletPeer
import MartletRPC
import MartletRaft
import MartletReplica
import MartletTelemetry
import MartletThreads
import NIOCore

// Connects a member with the transport to its peers.
extension RunningMember {
  static func peerHandlers(
    _ inbox: ReplicaInbox,
    status: PublishedStatus,
    fatal: FailureLatch,
    isStaged: Bool,
    _ founderCheck: FounderCheck,
    _ place: PlaceKeeper,
    _ requests: PeerRequests,
    _ snapshots: SnapshotExchange,
    _ logger: Logger
  ) -> PeerHandlers {
    let mailbox = inbox.mailbox
    var handlers = PeerHandlers(
      received: { inbox.process(.peerMessages(founderCheck.admitted($0), bytes: $1)) },
      unreachable: { mailbox.post(.unreachable($0)) },
      connected: { mailbox.post(.connected($0)) },
      snapshotWanted: { snapshots.requestSnapshot($0) },
      makeSnapshotReceiver: { announcement, bytesMax, storeBytes in
        guard isStaged else { return snapshots.makeReceiver(announcement, bytesMax, storeBytes) }
        // The leader sends it again when the member's files have been moved.
        if status.current.isReplacement(announcement) { status.integrity.reportOffer() }
        return nil
      },
      isRemoved: { status.memberList.isRemoved($0) },
      selfRemoved: { peer in
        guard status.believesRemoval(by: peer) else { return }
        mailbox.post(.call(ReplicaCall.confirmOwnRemoval().responding { _ in }))
        fatal.fail("\(StartError.removed)", isRemoval: true)
      }
    )
    handlers.clockDrifts = { peer, drift in
      logger.log(
        .clockDrift,
        [
          "remote-peer-id": "\(peer)",
          "clock-drift": .string(GoDuration.text(.nanoseconds(drift.nanoseconds))),
          "rtt": .duration(nanoseconds: drift.roundTripNanoseconds),
        ]
      )
    }
    handlers.applied = { peer, index, isProbe in
      // Probes stand in for missing heartbeats. Other peers may have another history.
      if isProbe, ![.none, peer].contains(status.current.leader) { return }
      status.progress.note(applied: index, by: peer)
    }
    handlers.selfIsCopy = { fatal.fail(place.noteRival(hasReplacedThis: false)) }
    handlers.selfIsReplaced = { fatal.fail(place.noteRival(hasReplacedThis: true)) }
    handlers.clusterLevel = { status.featureLevel }
    handlers.offered = { mailbox.post(.offered($0, $1)) }
    handlers.priority = { mailbox.post(.priority($0, $1)) }
    handlers.distant = { mailbox.post(.leadership(.peerDistant($0, near: $1))) }
    handlers.down = { mailbox.post(.down($0)) }
    handlers.portUnreachable = { mailbox.post(.leadership(.portUnreachable)) }
    handlers.requests = requests
    handlers.requests.hashAtIndex = { request, _ throws(RPCStatus) in
      try await HashChecker.answer(request, mailbox)
    }
    handlers.requests.appliedEntries = { request, _ throws(RPCStatus) in
      try await LocalMember.respond(to: request, mailbox)
    }
    return handlers
  }

  /// Binds the addresses for peers, once a repair is not delayed any more. Throws `StartError.listen`.
  package func listenForPeers(_ configuration: ResolvedConfiguration) async throws -> [String] {
    try await waitForRepairDelay()
    defer { gate.open() }
    do {
      return try await local.peers.listen(on: configuration.peerListeners)
    } catch let error as PeerListenError {
      throw StartError.listen(address: error.address, reason: error.reason)
    }
  }
}

extension OpenedMember {
  /// A standby binds its peer port, which it needs after a promotion, but as a cluster of its own: it rejects the
  /// primary's members.
  var peerClusterID: ClusterID {
    standbyMembers == nil ? identity.clusterID : .founded(by: [identity.memberID])
  }
}

extension PeerConfiguration {
  package init(
    clusterID: ClusterID,
    memberID: MemberID,
    serverVersion: String,
    _ source: ServerConfiguration
  ) {
    self.init(
      clusterID: clusterID,
      memberID: memberID,
      serverVersion: serverVersion,
      memory: source.memory
    )
    keepaliveTimeout = TimeAmount(source.raftWriteTimeout)
    listeningKeepaliveTimeout = TimeAmount(source.raftReadTimeout)
    leaderPriority = source.leaderPriority
    reusesPort = source.socketReusePort
    sourceAddress = source.peerSourceAddress
    advertisedURLs = source.givenPeerURLs
    offeredLevel = source.offeredLevel
  }
}

extension PeerAddress {
  package init(_ member: Member) {
    // The member table holds only valid URLs, so none is dropped here.
    self.init(id: member.id, urls: member.peerURLs.compactMap { try? ServerURL($0) })
  }
}
