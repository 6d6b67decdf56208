import MartletBase
package import MartletProto
import MartletRPC

// Conversions from the servers' responses.
extension ClusterView {
  package init(_ response: Martletpb.ClusterReportResponse) {
    self.init(response.header)
    members = response.members.map(MemberHealth.init)
    alarms = response.alarms
    featureLevel = response.featureLevel
    isManaged = response.isManaged
    settings = response.settings
    isBackupPaused = response.isBackupPaused
    awaitsSuccessor = response.awaitsSuccessor
    authorities = response.authorities
    isAuthDisabled = !response.isAuthEnabled
    isQuorumConfirmed = response.hasQuorum
  }

  /// For an endpoint that has only etcd's API. Only the metrics tell which peers its member is connected to.
  init(
    _ status: Etcdserverpb.StatusResponse,
    members list: [Etcdserverpb.Member],
    metrics: HealthMetrics?,
    isQuorumConfirmed: Bool
  ) {
    self.init(status.header)
    self.isQuorumConfirmed = isQuorumConfirmed
    server = metrics?.isMartlet ?? (status.dbSizeLive > 0) ? .proxiedMartlet : .etcd
    alarms = status.errors.compactMap { .init(statusError: $0) }
    members = list.map { listed in
      var member = MemberHealth(listed)
      if listed.id == observerID {
        if server == .etcd { member.version = "etcd \(status.version)" }
        member.report = report(status, metrics)
      } else if listed.name.isEmpty {
        member.state = .notStarted
      } else if let connected = metrics?.connectedMembers {
        member.state = connected.contains(listed.id) ? .up : .down
      } else {
        member.state = .unknown
      }
      return member
    }
  }

  private init(_ header: Etcdserverpb.ResponseHeader?) {
    self.init()
    clusterID = header?.clusterID ?? 0
    observerID = header?.memberID ?? 0
    revision = header?.revision ?? 0
  }

  private func report(
    _ status: Etcdserverpb.StatusResponse,
    _ metrics: HealthMetrics?
  ) -> Martletpb.MemberReport {
    Martletpb.MemberReport(
      leaderID: status.leader,
      raftTerm: status.raftTerm,
      appliedIndex: status.raftAppliedIndex,
      dbBytes: status.dbSize,
      // etcd's quota limits the size of the file.
      dbBytesInUse: server == .etcd ? status.dbSize : status.dbSizeInUse,
      quotaBytes: status.dbSizeQuota > 0 ? status.dbSizeQuota : metrics?.quotaBytes ?? 0,
      diskFreeBytes: -1
    )
  }
}

extension MemberHealth {
  fileprivate init(_ listed: Etcdserverpb.Member) {
    self.init(id: listed.id, name: listed.name)
    role = listed.isLearner ? .learner : .voter
    peerURLs = listed.peerURLs
    clientURLs = listed.clientURLs
  }

  fileprivate init(_ observed: Martletpb.ObservedMember) {
    let listed = observed.listed ?? .init()
    self.init(listed.member ?? .init())
    // A diverged member has left Raft by itself.
    if !observed.isReachable, observed.report?.divergence == nil {
      // A member publishes its name when it first starts.
      state = name.isEmpty ? .notStarted : observed.report == nil ? .down : .cutOff
      downSeconds = observed.unreachableSeconds > 0 ? observed.unreachableSeconds : nil
      isDownTimeLowerBound = observed.wasNeverReached
    }
    if name.isEmpty { name = listed.reservedName }
    if listed.isReadReplica { role = .readReplica }
    if !observed.failure.isEmpty {
      fault = ConnectionFault(.init(rawValue: observed.failureKind) ?? .other, observed.failure)
    }
    report = observed.report
    recentStarts = observed.recentStarts
    if observed.runsEtcd {
      runsEtcd = true
      version = "etcd"
      fault = nil
    } else if !observed.version.isEmpty {
      version = "Martlet \(observed.version)"
    }
  }
}
