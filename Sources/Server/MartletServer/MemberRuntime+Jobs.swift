import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletPeer
import MartletProto
import MartletReplica
import MartletServices
import MartletTLS
import MartletTelemetry
import MartletThreads

extension MemberRuntime {
  /// For the log and the metrics. Each report makes its own check.
  private static let handshakeCheckInterval: Duration = .seconds(60)

  /// Starts all background jobs of the member. Each runs until its task is cancelled.
  func startJobs(
    _ source: ServerConfiguration,
    adding others: [BackgroundJobs.Job] = [],
    whenReady: @escaping BackgroundJobs.Job
  ) {
    let storeChecker = StoreChecker(local, hasher: hasher)
    var all: [BackgroundJobs.Job] = [
      HashChecker(member: local).run,
      storeChecker.followUp,
      ClusterVersionMonitor(member: local).run,
      OpenFilesMonitor(logger: local.logger).run,
      DiskGauges(member.directory, metrics: member.metrics).run,
      context.space.run,
      PeerMemoryMonitor(member: local, quota: member.quota).run,
      context.memoryMonitor.run,
      { [member] in await member.defragmenter.run(quota: member.quota) },
      StoreConverter(context.base, below: context.storage, of: local).run,
      member.bookkeeper.run,
      { [member] in await member.founderCheck.run(member.local) },
      settings.run,
      whenReady,
    ]
    if let tls { all.append { await tls.watchFiles() } }
    if let formerTLS { all.append { await formerTLS.watchFiles() } }
    if let peerTLS { all.append { await peerTLS.watchFiles() } }
    if peerTLS != nil {
      all.append { [peers = local.peers] in
        while await Task.pause(for: Self.handshakeCheckInterval) { await peers.checkHandshakes() }
      }
    }
    if let revocations { all.append(revocations.run) }
    if let registrar = context.registrar { all.append(registrar.keeper.run) }
    if let publisher = FlagPublisher(local, source) { all.append(publisher.run) }
    if let renewer {
      // The member list has this member's former URLs until it has published the current ones.
      let id = local.memberID
      let urls = source.advertiseClientURLs
      let incarnations = local.peers.configuration.incarnations
      all.append { [status = local.status] in
        await renewer.run {
          // Learners reject most requests, and read replicas may be distant or slow.
          let listed = status.memberList.voters.flatMap { $0.id == id ? urls : $0.clientURLs }
          return source.managed?.endpoints(among: listed) ?? listed
        } isRevoked: {
          status.credentials.requiresReplacement(of: $0, canRecord: status.role.mayPropose)
        } lineage: {
          incarnations.table.presumedLineage
        }
      }
    }
    if tls != nil || peerTLS != nil {
      let expiry = certificateExpiry
      let logger = local.logger
      all.append { await expiry.run(logger) }
    }
    if source.scrubInterval > .zero {
      all.append { [member] in await member.scrubber.run(every: source.scrubInterval) }
    }
    if source.corruptCheckTime > .zero {
      all.append { await storeChecker.run(every: source.corruptCheckTime) }
    }
    if FeatureGates.isOn(FeatureGates.compactHashCheck, in: source.featureGates) {
      all.append { await storeChecker.runAfterCompactions(every: source.compactHashCheckTime) }
    }
    jobs.start(all + others)
  }
}
