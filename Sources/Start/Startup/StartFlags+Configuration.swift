import Logging
import MartletBase
package import MartletConfiguration
import MartletEtcdFiles
import MartletEvents
package import MartletMemberFiles
import MartletMembership
import MartletPeer
import MartletRepair
import MartletStartRules
import MartletTLS

extension StartFlags {
  /// `discovered` is the value of `--initial-cluster` that a discovery has found.
  init(_ configuration: ResolvedConfiguration, discovered: String? = nil) throws {
    var source: ServerConfiguration = configuration.source
    self.init(
      source.runsInPod ? .pod : source.managed == nil ? .flags : .managed,
      name: source.name,
      path: configuration.dataDirectoryPath
    )
    logLocation = KnownMembers.logLocation(of: source.logDirectory)
    peerURLs = source.givenPeerURLs.map(\.description)
    joins = source.initialClusterState == .existing
    admittedID = source.admittedID.map { MemberID($0) }
    forcesNewCluster = source.forceNewCluster
    isStandby = !source.standbyOf.isEmpty
    isReachableByOthers = [configuration.peerListeners, configuration.advertisePeerURLs].allSatisfy
    {
      $0.contains { !$0.isLocal }
    }
    hasEncryptionKey = configuration.keyring != nil
    hasInventedNames = !source.discoverySRV.isEmpty
    needsDiscovery = discovered == nil && source.usesDiscovery
    if let discovered {
      source.initialCluster = discovered
      if let plan = try source.discoveryPlan() { source.initialClusterToken = plan.settings.token }
      try ProtectionRules(source).check(founders: source.founders().all)
    }
    initialCluster = try? source.founders().all
    guard !joins, let initialCluster else { return }
    founding = try? MemberTable(founding: initialCluster, token: source.initialClusterToken)
  }
}

extension EtcdTakeOver {
  init(_ configuration: ResolvedConfiguration) {
    let source: ServerConfiguration = configuration.source
    self.init(
      dataDirectory: configuration.dataDirectoryPath,
      logDirectory: source.logDirectory.isEmpty ? nil : source.logDirectory
    )
    leaseSecondsMin = source.leaseSecondsMin
    passwordCost = source.bcryptCost
    memory = source.memory
    keyring = configuration.keyring
    if source.forceNewCluster {
      newClusterPeerURLs = configuration.advertisePeerURLs.map(\.description)
    }
  }
}

extension ResolvedConfiguration {
  /// Not locked.
  package var directory: DataDirectory {
    DataDirectory(
      viewing: dataDirectoryPath,
      logPath: source.logDirectory.isEmpty ? nil : source.logDirectory
    )
  }

  /// The TLS for connections between members, in both directions.
  func makePeerTLS(logger: Logger) throws -> PeerTLS? {
    func make(_ plan: PeerSecurityPlan, former: PeerTLS?) throws -> PeerTLS {
      PeerTLS(
        server: try plan.listening.makeTLS(
          directory: "\(dataDirectoryPath)/fixtures/peer",
          refusal: .rejectedPeer,
          former: former?.server,
          logger: logger
        ),
        client: try ReloadingClientTLS(plan.dialing, former: former?.client, logger: logger)
      )
    }
    let former: PeerTLS? = try oldAccess?.peerSecurity.map { try make($0, former: nil) }
    return try peerSecurity.map { try make($0, former: former) }
  }
}
