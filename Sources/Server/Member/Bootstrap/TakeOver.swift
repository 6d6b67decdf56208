package import Logging
package import MartletConfiguration
import MartletEtcdFiles
import MartletFiles
package import MartletMemberFiles
import MartletMembership
import MartletRepair

/// Lets a member that is started on an etcd data directory continue with that data.
package struct TakeOver {
  package let configuration: ResolvedConfiguration
  package let logger: Logger

  /// How often the progress is logged.
  private static let interval = Duration.seconds(2)

  package init(configuration: ResolvedConfiguration, logger: Logger) {
    self.configuration = configuration
    self.logger = logger
  }

  /// Opens the data directory. If it is etcd's, it is taken over first. A missing or wrong
  /// encryption key is rejected before any file changes, and so is whatever `checkPeers` throws if the member has peers.
  package func openDirectory(checkPeers: @escaping () throws -> Void = {}) throws -> DataDirectory {
    let source = configuration.source
    let path = configuration.dataDirectoryPath
    let logPath = source.logDirectory.isEmpty ? nil : source.logDirectory
    if let warning = try configuration.keyring?.keyFile().warning { logger.warning("\(warning)") }
    var takeOver = EtcdTakeOver(dataDirectory: path, logDirectory: logPath)
    if takeOver.isDue {
      takeOver.leaseSecondsMin = source.leaseSecondsMin
      if source.forceNewCluster {
        takeOver.newClusterPeerURLs = configuration.advertisePeerURLs.map(\.description)
      }
      takeOver.passwordCost = source.bcryptCost
      takeOver.keyring = configuration.keyring
      takeOver.checkPeers = checkPeers
      try run(takeOver)
    } else if hasPeers {
      try checkPeers()
    }
    let directory = try DataDirectory.openChecked(path: path, logPath: logPath)
    do {
      try checkKey(of: directory)
      if try directory.retireEtcdDatabase() { logRetirement() }
      if configuration.keyring != nil, let warning = try directory.plainEtcdFilesWarning() {
        logger.warning("\(warning)")
      }
    } catch {
      directory.close()
      throw error
    }
    return directory
  }

  /// As far as it is known before the store is opened. The flags count only for the first start.
  private var hasPeers: Bool {
    let (source, path) = (configuration.source, configuration.dataDirectoryPath)
    guard Files.exists("\(path)/member/IDENTITY") else {
      return source.usesDiscovery || source.initialClusterState != .new
        || source.foundingTable?.members.count ?? 0 > 1
    }
    return KnownMembers(RepairFiles(dataDirectory: path).members.read())?.hasVotingPeer == true
  }

  private func checkKey(of directory: DataDirectory) throws(DataDirectoryError) {
    do {
      _ = try directory.readDataKey(with: configuration.keyring)
    } catch {
      // Damage is reported when the member's files are opened, where it can be repaired.
      guard error.isDamage else { throw error }
    }
  }

  private func logRetirement() {
    let path = configuration.dataDirectoryPath
    logger.notice(
      "renamed etcd's outdated database; use `snapshot save` for backups",
      metadata: ["path": "\(DataDirectory.retiredEtcdDatabase(path: path))"]
    )
  }

  private func run(_ takeOver: EtcdTakeOver) throws {
    logger.notice(
      "taking over etcd's data",
      metadata: ["path": "\(takeOver.dataDirectory)"]
    )
    let clock = ContinuousClock()
    let start = clock.now
    var last = start
    let summary = try takeOver.run { step in
      guard clock.now - last >= Self.interval, step.totalBytes > 0 else { return }
      last = clock.now
      logger.notice(
        "taking over etcd's data",
        metadata: [
          "step": "\(step.phase)", "percent": "\(step.doneBytes * 100 / step.totalBytes)",
        ]
      )
    }
    logger.notice(
      "took over etcd's data",
      metadata: [
        "member": "\(summary.memberID)", "cluster": "\(summary.clusterID)",
        "members": "\(summary.memberCount)", "revision": "\(summary.revision)",
        "applied": "\(summary.applied)", "last": "\(summary.last)",
        "leases": "\(summary.leaseCount)", "users": "\(summary.userCount)",
        "took": "\(clock.now - start)",
      ]
    )
    logRetirement()
  }
}
