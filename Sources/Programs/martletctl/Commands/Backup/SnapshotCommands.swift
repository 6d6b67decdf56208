import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto
import MartletRPC
import MartletTerminal

/// `snapshot ...`.
enum SnapshotCommands {
  static let restoreFlags = [
    Flag(
      "bump-revision",
      .integer,
      "0",
      "Increase the revision by this amount instead of by the clock"
    ),
    Flag("keep-revision", .bool, "", "Do not raise the revision, and keep the history"),
    Flag("data-dir", "Data directory to create", values: .files),
    Flag(
      "initial-advertise-peer-urls",
      .string,
      "http://localhost:2380",
      "Peer URLs of the member"
    ),
    Flag("initial-cluster", .string, "default=http://localhost:2380", "Members of the new cluster"),
    Flag(
      "initial-cluster-token",
      .string,
      "etcd-cluster",
      "Token that distinguishes the new cluster from others"
    ),
    Flag("initial-memory-map-size", .integer, "0", "Accepted for compatibility and ignored"),
    Flag(
      "mark-compacted",
      .bool,
      "",
      "Mark the history before the increased revision as compacted"
    ),
    Flag("name", .string, "default", "Name of the member"),
    Flag("skip-hash-check", .bool, "", "Accept a file without a trailing checksum"),
    Flag("wal-dir", "Directory for the write-ahead log", values: .files),
  ]

  static let all = [
    Command(
      path: ["snapshot", "save"],
      usage: "<filename>",
      summary: "Save a snapshot of a member's database to a file",
      flags: [
        Flag("allow-stale", .bool, "", "Succeed even if the member has no quorum")
      ],
      takesFiles: true,
      run: save
    ),
    Command(
      path: ["snapshot", "status"],
      usage: "<filename>",
      summary: "Show the hash, revision, key count and size of a snapshot (runs martletutl)",
      formats: .withoutProtobuf,
      takesFiles: true,
      run: runOffline
    ),
    Command(
      path: ["snapshot", "restore"],
      usage: "<filename> [options]",
      summary: "Create a data directory from a snapshot (runs martletutl)",
      flags: restoreFlags,
      formats: .withoutProtobuf,
      takesFiles: true,
      run: runOffline
    ),
  ]

  private static func save(_ invocation: Invocation) async throws {
    let path = try invocation.onlyArgument(or: "snapshot save expects one argument")
    if path == "-", Streams.isTerminal(1) {
      throw Failure.badArguments(
        "a snapshot is not printed on a terminal; name a file, or use a pipe"
      )
    }
    let endpoints = try await invocation.endpointsForOneMember()
    guard endpoints.count == 1 else {
      let list = endpoints.joined(separator: " ")
      throw Failure(
        .interrupted,
        "snapshot must be requested to one selected node, not multiple [\(list)]"
      )
    }
    let file = try PartFile(path)
    try await invocation.withConnection(to: endpoints) { connection in
      let endpoint: String = endpoints[0]
      let doubt: String? = await staleness(of: endpoint, connection)
      guard let reason = doubt, !invocation.flags.bool("allow-stale") else {
        try await download(from: endpoint, to: file, connection, invocation)
        if let doubt { Streams.warn("Warning: the snapshot may be stale: \(doubt)") }
        return file.confirm("Snapshot saved at \(path)")
      }
      // It may be older than the file that it would replace, but also all that is left of a cluster.
      let aside: PartFile = try file.setAside(suffix: staleSuffix)
      try await download(from: endpoint, to: aside, connection, invocation)
      let place: String = aside.path == path ? "" : "it was saved at \(aside.path) instead; "
      throw Failure(
        .error,
        "the snapshot may be stale: \(reason)",
        detail: "\(place)add --allow-stale to accept such a snapshot"
      )
    }
  }

  private static let staleSuffix: String = ".stale"

  private static func download(
    from endpoint: String,
    to file: PartFile,
    _ connection: Connection,
    _ invocation: Invocation
  ) async throws {
    let progress = ProgressBar("saving", in: .bytes, isWanted: invocation.showsProgress)
    do {
      var written: UInt64 = 0
      for try await piece in connection.client.maintenance.snapshot(of: endpoint) {
        try file.write(piece.bytes)
        written += UInt64(piece.bytes.count)
        progress.show(written, of: written + piece.remainingBytes)
      }
      try file.finish()
      progress.finish()
    } catch {
      progress.abandon()
      file.discard()
      if let error = error as? ClientError { throw Failure(error, .interrupted) }
      throw error
    }
  }

  /// Why the member may lack acknowledged writes; nil if it has applied them all.
  private static func staleness(of endpoint: String, _ connection: Connection) async -> String? {
    do throws(ClientError) {
      try await connection.confirmQuorum(at: endpoint)
      return nil
    } catch {
      if error.kind == .readAtStandby { return "\(endpoint) is a standby" }
      return "\(endpoint) could not confirm with a quorum that it is up to date (\(error.goText))"
    }
  }

  /// Runs the command of the same name in martletutl, with the flags that were given.
  private static func runOffline(_ invocation: Invocation) async throws {
    let command = invocation.command
    let flags = invocation.flags
    let path = try invocation.onlyArgument(or: "\(command.name) requires exactly one argument")
    let given = command.flags.map(\.name).filter {
      flags.isSet($0) && $0 != "initial-memory-map-size"
    }
    let options = (["write-out"] + given).map { "--\($0)=\(flags[$0])" }
    try OfflineTool.replace(with: command.path + options + ["--", path])
  }
}
