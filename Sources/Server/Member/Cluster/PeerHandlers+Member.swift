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
import MartletStartRules
import MartletTelemetry
import MartletThreads
import NIOCore

extension PeerHandlers {
  /// Connects a member with the transport to its peers.
  init(
    _ inbox: ReplicaInbox,
    status: PublishedStatus,
    fatal: FailureLatch,
    isStaged: Bool,
    _ founderCheck: FounderCheck,
    _ place: PlaceKeeper,
    _ requests: PeerRequests,
    _ snapshots: SnapshotExchange,
    _ logger: Logger
  ) {
    let mailbox = inbox.mailbox
    self.init(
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
    clockDrifts = { peer, drift in
      logger.log(
        .clockDrift,
        [
          "remote-peer-id": "\(peer)",
          "clock-drift": .string(GoDuration.text(.nanoseconds(drift.nanoseconds))),
          "rtt": .duration(nanoseconds: drift.roundTripNanoseconds),
        ]
      )
    }
    applied = { peer, index, isProbe in
      // Probes stand in for missing heartbeats. Other peers may have another history.
      if isProbe, ![.none, peer].contains(status.current.leader) { return }
      status.progress.note(applied: index, by: peer)
    }
    selfIsCopy = { fatal.fail(place.noteRival(hasReplacedThis: false)) }
    selfIsReplaced = { fatal.fail(place.noteRival(hasReplacedThis: true)) }
    clusterLevel = { status.featureLevel }
    offered = { mailbox.post(.offered($0, $1)) }
    priority = { mailbox.post(.priority($0, $1)) }
    distant = { mailbox.post(.leadership(.peerDistant($0, near: $1))) }
    memoryLimits = { limits in
      let shares = limits.compactMapValues { MemoryPlan(limitBytes: $0).data }
      mailbox.post(.call(ReplicaCall.notePeerMemory(shares).responding { _ in }))
    }
    down = { mailbox.post(.down($0)) }
    portUnreachable = { mailbox.post(.leadership(.portUnreachable)) }
    self.requests = requests
    self.requests.hashAtIndex = { request, _ throws(RPCStatus) in
      try await HashChecker.answer(request, mailbox)
    }
    self.requests.appliedEntries = { request, _ throws(RPCStatus) in
      try await LocalMember.respond(to: request, mailbox)
    }
  }
}

extension PeerConfiguration {
  init(_ files: MemberFiles, _ source: ServerConfiguration, incarnations: IncarnationRegistry) {
    let own: MemberIdentity = files.identity
    // A standby binds its peer port, which it needs after a promotion, but as a cluster of its own: it rejects the
    // primary's members.
    self.init(
      clusterID: files.standbyMembers == nil ? own.clusterID : .founded(by: [own.memberID]),
      memberID: own.memberID,
      serverVersion: Version.etcdCompatible,
      source
    )
    self.incarnations = incarnations
    if !files.plan.announcesAddress { advertisedURLs = [] }
  }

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
