import FoundationEssentials
import MartletBase
import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// Reads the earlier state for `undo --from`.
enum UndoBackup {
  static func keys(
    of scope: UndoScope,
    at point: HistoryPoint,
    _ flags: FlagValues,
    _ connection: Connection
  ) async throws -> BackupKeys {
    // Reading a backup can take long, so the connection is tested first.
    let clusterID = try await KeyUndo.state(connection, scope).clusterID
    let endpoint = await endpointKind(connection)
    if endpoint == .proxy { throw proxyFailure }
    var backup = OfflineTool.Backup(
      url: flags["from"],
      usesInstanceRole: flags.bool("backup-instance-role")
    )
    if case .time(let time) = point, endpoint == .member {
      backup.url = try await ownHistory(under: backup, at: time, connection) ?? backup.url
    }
    let keys = try await OfflineTool.backupKeys(
      prefix: scope.enclosingPrefix,
      at: point,
      from: backup,
      keyFiles: flags.isSet("backup-key-file") ? flags["backup-key-file"] : nil
    )
    guard keys.clusterID == clusterID else {
      Streams.warn(
        "Warning: the backup is of cluster \(String(keys.clusterID, radix: 16)), "
          + "but the endpoints belong to cluster \(String(clusterID, radix: 16))"
      )
      return keys
    }
    // The members of a cluster that has a backup would have been recognized.
    if endpoint == .other { throw proxyFailure }
    if case .revision = point {
      try await warnUnlessOwnHistory(under: backup, at: keys.revision, connection)
    }
    return keys
  }

  // MARK: Proxies

  private enum EndpointKind {
    /// A member that runs Martlet.
    case member
    case proxy
    /// etcd, as a member or as a proxy.
    case other
  }

  /// A proxy's clients cannot see its namespace. With one, the keys of the backup would have other names than the live
  /// keys, and the undo would delete those.
  private static let proxyFailure = Failure(
    .error,
    "nothing was changed: --from does not work through a gRPC proxy, whose --namespace may rename the keys",
    detail: "connect to a member that runs Martlet, and include any namespace in the prefix"
  )

  /// Every member has the Standby service, which a proxy does not forward, unlike the History service.
  private static func endpointKind(_ connection: Connection) async -> EndpointKind {
    do throws(ClientError) {
      let request = Martletpb.StandbyStatusRequest()
      let _: Martletpb.StandbyStatusResponse =
        try await connection.call("Standby/StandbyStatus", request, isRead: true)
      return .member
    } catch {
      guard error.isUnimplemented else { return .member }
    }
    do {
      _ = try await connection.revision(at: .now, isSerializable: true)
    } catch RevisionTimeError.unsupported {
      return .other
    } catch {}
    return .proxy
  }

  // MARK: Several histories

  /// The output of `martletutl backup list`.
  private struct Listing: Decodable {
    struct Point: Decodable {
      var time: String
      var revision: Int64
    }
    struct Window: Decodable { var first: Point }
    struct History: Decodable {
      var history: String
      var url: String
      var windows: [Window]
    }

    var histories: [History]
  }

  /// The histories of `backup`; nil unless the cluster's own is among them.
  private static func histories(
    under backup: OfflineTool.Backup,
    _ connection: Connection
  ) async throws -> (all: [Listing.History], own: Listing.History)? {
    let members = (try? await connection.clusterReport())?.members ?? []
    let names = members.compactMap { $0.report?.backup?.url.split(separator: "/").last }
    // The URL of one history needs no listing, which can take long.
    guard !names.isEmpty, !names.contains(backup.url.split(separator: "/").last ?? "") else {
      return nil
    }
    let output = try await OfflineTool.backupListing(from: backup)
    let all = (try? JSONDecoder().decode(Listing.self, from: Data(output)))?.histories ?? []
    return all.first { names.contains($0.history[...]) }.map { (all, $0) }
  }

  /// A rollback or a recovery keeps the cluster's ID and reuses revisions, so an earlier history may have other keys at them.
  private static func warnUnlessOwnHistory(
    under backup: OfflineTool.Backup,
    at revision: Int64,
    _ connection: Connection
  ) async throws {
    guard let own = try await histories(under: backup, connection)?.own,
      revision < own.windows.first?.first.revision ?? .max
    else { return }
    Streams.warn(
      "Warning: revision \(revision) is only in an earlier history of the backup; "
        + "after a rollback or a recovery, this cluster may have had other keys at that revision"
    )
  }

  /// The URL of the cluster's own history, if that and another one begin before `time`.
  private static func ownHistory(
    under backup: OfflineTool.Backup,
    at time: Timestamp,
    _ connection: Connection
  ) async throws -> String? {
    guard let (all, own) = try await histories(under: backup, connection) else { return nil }
    let candidates = all.filter { history in
      guard let text = history.windows.first?.first.time,
        let first = try? PointInTime.parse(text, now: Timestamp.now.milliseconds)
      else { return false }
      return first <= time.milliseconds
    }
    guard candidates.count > 1, candidates.contains(where: { $0.url == own.url }) else {
      return nil
    }
    Streams.warn(
      "\(candidates.count) histories begin before that time; reading this cluster's own, \(own.url)"
    )
    return own.url
  }
}
