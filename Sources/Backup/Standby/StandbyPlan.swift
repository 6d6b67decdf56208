package import Logging
import MartletBackupFormat
package import MartletBase
package import MartletConfiguration
import MartletFiles
import MartletFollower
import MartletMember
package import MartletMemberFiles
import MartletMembership
import MartletObjectStore
package import MartletReplica
import MartletThreads

/// The backup that a standby follows, from the opening of its directory until `Standby` takes over.
package struct StandbyPlan: Sendable {
  let source: StandbySource
  /// Nil until the directory is a standby's.
  let record: StandbyRecord?

  private static let warningInterval = Duration.seconds(10)

  /// Makes no request. Throws if `--standby-of` is invalid, contradicts the directory, or would decrypt the backup to disk.
  package init(_ configuration: ResolvedConfiguration) throws {
    let path: String = configuration.dataDirectoryPath
    if configuration.source.managed?.recoveryKeyFile.isEmpty == true {
      throw StartError.failed(
        "--standby-of: \(path) is the data directory of a cluster member; a standby needs an empty one"
      )
    }
    if configuration.keyring == nil, !configuration.backupKeyrings.isEmpty,
      !configuration.source.standbyAllowsPlainText
    {
      throw StartError.failed(
        "--standby-of: the backup has a key; encrypt the standby's data with --encryption-key-file, "
          + "or add --standby-unencrypted"
      )
    }
    source = try StandbySource(configuration)
    record = StateFile.identity.exists(in: path) ? StandbyRecord(in: path) : nil
    guard let named = source.location.history, let record, named != record.history else { return }
    throw StartError.failed(
      "--standby-of names \(named), but this standby follows \(record.history). To follow "
        + "another history, start it with an empty data directory"
    )
  }

  /// Ties an empty directory to the result of `waitForBase`.
  package func initialize(
    _ directory: DataDirectory,
    with base: (history: HistoryID, cluster: ClusterID),
    _ keyring: Keyring?
  ) throws {
    try directory.prepareDataKey(with: keyring)
    try StandbyRecord(history: base.history).write(in: directory.path)
    let id = MemberID(UInt64.random(in: 1 ... .max))
    try directory.writeIdentity(memberID: id, clusterID: base.cluster, isStandby: true)
  }

  /// Retries while the backup is missing or unreachable. Throws for errors that only the operator can correct.
  package func waitForBase(_ logger: Logger) async throws -> (HistoryID, ClusterID) {
    let start = ContinuousClock.now
    var nextWarning = start
    while true {
      let cause: any Error
      do {
        return try await BlockingWork.run(name: "martlet-standby", interrupt: source.store.cancel) {
          try Self.findBase(in: source, of: record?.history)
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
