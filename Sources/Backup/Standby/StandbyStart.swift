package import Logging
import MartletBackupFormat
import MartletBase
package import MartletConfiguration
import MartletFiles
import MartletFollower
package import MartletMember
package import MartletMemberFiles
import MartletMembership
import MartletObjectStore
import MartletReplica
import MartletThreads

/// The backup that a standby follows, from the opening of its directory until `Standby` takes over.
package struct StandbyPlan: Sendable {
  let source: StandbySource
  let record: StandbyRecord
}

/// Decides whether a member starts as a standby, and opens the files of one that does.
package struct StandbyStart {
  private let configuration: ResolvedConfiguration
  private let logger: Logger

  private static let warningInterval = Duration.seconds(10)
  private static let resetAdvice =
    "To load the backup again, start the standby with an empty data directory"

  package init(configuration: ResolvedConfiguration, logger: Logger) {
    self.configuration = configuration
    self.logger = logger
  }

  private var path: String { configuration.dataDirectoryPath }

  /// Returns whether the member is a standby. Completes a recorded promotion, and throws if `--standby-of` and the
  /// directory contradict each other.
  package func isStandby() throws -> Bool {
    let hasFlag = !configuration.source.standbyOf.isEmpty
    // Damage is reported when the directory is opened.
    let identity = try? DataDirectory.identity(at: path)
    if let promotion = StandbyRecord(in: path)?.promotion, DataDirectory.hasData(path: path) {
      if identity?.isStandby == true { try complete(promotion) }
      if hasFlag {
        logger.notice("--standby-of is ignored, because this member was promoted; remove the flag")
      }
      return false
    }
    guard hasFlag else {
      guard identity?.isStandby == true else { return false }
      throw StartError.failed(
        "\(path) is the data directory of a standby; start it with --standby-of. To make it "
          + "writable, then run `martletctl standby promote`"
      )
    }
    if identity?.isStandby == false || DataDirectory.belongsToEtcd(path: path)
      || configuration.source.managed?.recoveryKeyFile.isEmpty == true
    {
      throw StartError.failed(
        "--standby-of: \(path) is the data directory of a cluster member; a standby needs an empty one"
      )
    }
    guard !configuration.source.forceNewCluster else {
      throw StartError.failed(
        "--force-new-cluster cannot be used with --standby-of; use `martletctl standby promote`"
      )
    }
    return true
  }

  /// Like `RepairingStart.open`. Waits until there is a backup if the standby has no data, or only damaged data.
  package func open<Runtime>(
    after diagnosis: Diagnosis?,
    _ body: (DataDirectory, MemberOrigin, StandbyPlan) throws -> Runtime
  ) async throws -> Runtime {
    let source = try StandbySource(configuration)
    if !DataDirectory.hasData(path: path) { try await initialize(source) }
    let directory = try openDirectory()
    do {
      guard let identity = directory.identity, identity.isStandby,
        let record = StandbyRecord(in: path), record.promotion == nil
      else {
        let file = StandbyRecord.file(in: path).path
        throw StartError.failed("\(file) is missing or damaged. \(Self.resetAdvice)")
      }
      if let named = source.location.history, named != record.history {
        throw StartError.failed(
          "--standby-of names \(named), but this standby follows \(record.history). To follow "
            + "another history, start it with an empty data directory"
        )
      }
      try RepairingStart(configuration: configuration, logger: logger).resumeStandby(directory)
      let members = try MemberTable(alone: identity.memberID, identity.clusterID, configuration)
      let plan = StandbyPlan(source: source, record: record)
      var diagnosis = diagnosis
      if diagnosis == nil {
        do {
          return try body(directory, .standby(members), plan)
        } catch {
          diagnosis = Diagnosis(opening: error)
          if diagnosis == nil { throw error }
        }
      }
      if let diagnosis {
        // Damaged files are better than none.
        _ = try await waitForBase(in: source, of: record.history)
        try RepairingStart(configuration: configuration, logger: logger)
          .setAsideStandby(directory, after: diagnosis)
      }
      return try body(directory, .standby(members), plan)
    } catch {
      directory.close()
      throw error
    }
  }

  private func openDirectory() throws -> DataDirectory {
    do {
      return try TakeOver(configuration: configuration, logger: logger).openDirectory()
    } catch let error as DataDirectoryError where error.isDamage {
      throw StartError.failed("\(error). \(Self.resetAdvice)")
    }
  }

  private func complete(_ promotion: Promotion) throws {
    let directory = try openDirectory()
    defer { directory.close() }
    do {
      try promotion.complete(in: directory, configuration, logger: logger)
    } catch {
      throw StartError.failed("cannot complete the promotion; the next start resumes it: \(error)")
    }
  }

  // MARK: The first start

  /// Ties an empty directory to the one history that the URL means.
  private func initialize(_ source: StandbySource) async throws {
    let directory = try openDirectory()
    defer { directory.close() }
    guard directory.identity == nil else { return }
    let (history, clusterID) = try await waitForBase(in: source, of: nil)
    try directory.prepareDataKey(with: configuration.keyring)
    try StandbyRecord(history: history).write(in: path)
    try directory.writeIdentity(
      memberID: MemberID(UInt64.random(in: 1 ... .max)),
      clusterID: clusterID,
      isStandby: true
    )
  }

  /// Retries while the backup is missing or unreachable. Throws for errors that only the operator can correct.
  private func waitForBase(
    in source: StandbySource,
    of history: HistoryID?
  ) async throws -> (HistoryID, ClusterID) {
    let start = ContinuousClock.now
    var nextWarning = start
    while true {
      let cause: any Error
      do {
        return try await BlockingWork.run(name: "martlet-standby", interrupt: source.store.cancel) {
          try Self.findBase(in: source, of: history)
        }
      } catch let error as ObjectStoreError
        where [.unavailable, .missing, .archived].contains(error.kind)
      {
        cause = error
      } catch BackupError.noBackup(let url) {
        cause = BackupError.noBackup(url: url)
      } catch {
        try Task.checkCancellation()
        throw StartError.failed("--standby-of: \(error)")
      }
      if .now >= nextWarning {
        nextWarning = .now + Self.warningInterval
        logger.warning(
          "not ready: waiting for a base snapshot in the backup",
          metadata: ["cause": "\(cause)"]
        )
      }
      try await Task.sleep(for: source.schedule.pause(idleTime: .now - start))
    }
  }

  private static func findBase(
    in source: StandbySource,
    of history: HistoryID?
  ) throws -> (HistoryID, ClusterID) {
    let found = try history.map { [try source.bases(of: $0)] } ?? source.basesByHistory()
    guard found.count <= 1 else {
      let lines = found.compactMap(\.last).sorted { $0.end.time < $1.end.time }.map {
        "\(source.url(of: $0.history)) (latest base snapshot at \($0.end))"
      }
      throw StartError.failed(
        "\(source.location) has several histories; specify one: \(lines.joined(separator: ", "))"
      )
    }
    var failure: BackupError?
    for base in found.joined().reversed() {
      do {
        return (base.history, try source.description(of: base).clusterID)
      } catch let error as BackupError {
        failure = failure ?? error
      }
    }
    throw failure ?? .noBackup(url: history.map(source.url) ?? "\(source.location)")
  }
}

extension MemberTable {
  /// The table whose only member is this one, with the name and the URLs of its flags.
  init(alone id: MemberID, _ clusterID: ClusterID, _ configuration: ResolvedConfiguration) throws {
    self.init(clusterID: clusterID)
    try add(
      Member(
        id: id,
        name: configuration.source.name,
        peerURLs: configuration.advertisePeerURLs.map(\.description),
        clientURLs: configuration.advertiseClientURLs.map(\.description)
      )
    )
    setClusterVersion(Version.cluster)
  }
}
