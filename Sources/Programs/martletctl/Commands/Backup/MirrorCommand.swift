import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto
import MartletTerminal

/// `make-mirror`.
enum MirrorCommand {
  static let flags =
    [
      Flag("delete", .bool, "", "First delete the destination's keys that the source lacks"),
      Flag(
        "dest-cacert",
        "CA bundle for verifying the destination's certificates",
        values: .files
      ),
      Flag("dest-cert", "Client certificate file for the destination", values: .files),
      Flag(
        "dest-insecure-transport",
        .bool,
        "true",
        "Allow unencrypted connections to the destination"
      ),
      Flag("dest-key", "Private key file for --dest-cert", values: .files),
      Flag("dest-password", .string, "", "Password of --dest-user"),
      Flag("dest-prefix", .string, "", "Prefix that replaces --prefix at the destination"),
      Flag("dest-user", .string, "", "User at the destination, as name[:password]"),
      Flag("max-txn-ops", .integer, "128", "Maximum number of operations per transaction"),
      Flag("merge", .bool, "", "Keep the destination's keys that the source lacks"),
      Flag("no-dest-prefix", .bool, "", "Strip --prefix from the keys at the destination"),
      Flag("prefix", .string, "", "Mirror only the keys with this prefix"),
    ] + start.all

  private static let start = HistoryPointFlags(
    revision: "Mirror changes from this revision, without an initial copy",
    time: "Mirror the changes after this time, without an initial copy"
  )

  static let all = [
    Command(
      path: ["make-mirror"],
      usage: "[options] <destination>",
      summary: "Copy keys to another cluster and keep them up to date",
      flags: flags,
      run: run
    )
  ]

  private static let reportInterval = Duration.seconds(30)
  /// The changes that are read while earlier ones are written.
  private static let backlogBytesMax: Int = 2 << 20

  private static func run(_ invocation: Invocation) async throws {
    let flags = invocation.flags
    guard invocation.arguments.count == 1 else {
      throw Failure.badArguments("make-mirror takes one destination argument")
    }
    if flags.bool("no-dest-prefix"), !flags["dest-prefix"].isEmpty {
      throw Failure.badArguments(
        "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one"
      )
    }
    let surplus: Surplus = try surplus(flags)
    let prefix = RawText.bytes(flags["prefix"])
    var replacement = RawText.bytes(flags["dest-prefix"])
    if replacement.isEmpty, !flags.bool("no-dest-prefix") { replacement = prefix }
    let point = try start.point(in: flags)
    let client = try destination(invocation)
    try await invocation.withConnection { source in
      // A source that has never responded is probably the wrong one, so this read does not wait for it.
      let first = Etcdserverpb.RangeRequest(
        key: prefix.isEmpty ? [0] : prefix,
        serializable: true,
        countOnly: true
      )
      _ = try await source.waitingForRate.range(first)
      let mirror = Mirroring(
        source: patient(source, "source"),
        destination: patient(
          Connection(client: client, timeout: invocation.timeout),
          "destination"
        ),
        prefix: prefix,
        replacement: replacement,
        surplus: surplus,
        operationsMax: max(1, Int(flags.integer("max-txn-ops"))),
        showsProgress: invocation.showsProgress
      )
      try await mirror.run(from: try await point.startRevision(source))
    }
  }

  /// What a new copy does with the destination's keys that the source lacks.
  private enum Surplus {
    case refuse, delete, keep
  }

  private static func surplus(_ flags: FlagValues) throws(Failure) -> Surplus {
    guard flags.bool("delete") else { return flags.bool("merge") ? .keep : .refuse }
    if flags.bool("merge") || flags.integer("rev") != 0 || flags.isSet("at") {
      throw Failure.badArguments("`--delete` cannot be used with `--merge`, `--rev` or `--at`")
    }
    return .delete
  }

  private static func patient(_ connection: Connection, _ name: String) -> Connection {
    var copy: Connection = connection
    copy.onOutage = {
      Streams.warn("the \(name) is unavailable (\($0.detail ?? $0.goText)); retrying")
    }
    return copy
  }

  private static func destination(_ invocation: Invocation) throws -> Client {
    let flags = invocation.flags
    var settings = ConnectionSettings()
    settings.flagPrefix = "--dest-"
    settings.endpoints = invocation.arguments[0].split(separator: ",").map(String.init)
    settings.authoritiesFile = flags["dest-cacert"]
    settings.certificateFile = flags["dest-cert"]
    settings.keyFile = flags["dest-key"]
    settings.mayBePlain =
      flags.bool("dest-insecure-transport")
      && !settings.endpoints.allSatisfy { $0.hasPrefix("https://") }
    settings.connectTimeout = flags.duration("dial-timeout")
    settings.credentials = try Invocation.credentials(
      user: flags["dest-user"],
      password: flags["dest-password"],
      prompt: "Destination Password: "
    )
    return try settings.client()
  }

  /// Copies the keys and then follows their changes.
  private struct Mirroring: Sendable {
    let source: Connection
    let destination: Connection
    let prefix: [UInt8]
    /// Replaces `prefix` in the keys at the destination.
    let replacement: [UInt8]
    let surplus: Surplus
    let operationsMax: Int
    let showsProgress: Bool

    func run(from revision: Int64) async throws {
      let counter = Counter()
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask {
          while true {
            try await Task.sleep(for: reportInterval)
            Streams.print("\(counter.count)")
          }
        }
        group.addTask { try await copy(from: revision, counter) }
        defer { group.cancelAll() }
        try await group.next()
      }
    }

    private func copy(from revision: Int64, _ counter: Counter) async throws {
      var writer = try await MirrorWriter(
        destination,
        prefix: replacement,
        operationsMax: operationsMax
      ) { key in
        Streams.warn(
          "created the key \(KeyText.quoted(key)) at the destination, which cancels a write that had no response"
        )
      }
      let check = MirrorCheck(
        source: source,
        prefix: prefix,
        destination: destination,
        replacement: replacement
      )
      let current: Int64 = try await check.checkOverlap(isDeleting: surplus == .delete)
      guard revision <= current + 1 else {
        throw Failure(.error, "revision \(revision) is in the future: the source is at \(current)")
      }
      var next = revision
      if next == 0 {
        switch surplus {
        case .refuse: try await check.refuseSurplus(at: current)
        case .delete: try await check.deleteSurplus(at: current, &writer)
        case .keep: break
        }
        try await copyAll(at: current, &writer, counter)
        next = current + 1
      }
      let range: KeyRange = prefix.isEmpty ? .all : .prefix(prefix)
      let watch = try await source.client.retrying(onFailure: source.onOutage) {
        () async throws(ClientError) in
        try await source.client.watch(range, WatchOptions(startRevision: next))
      }
      try await watch.forEachBacklog(bytesMax: backlogBytesMax) { events in
        var revisions: [[Etcdserverpb.RequestOp]] = []
        var rest: ArraySlice<WatchEvent> = events[...]
        while let first = rest.first {
          let same: ArraySlice<WatchEvent> = rest.prefix { $0.revision == first.revision }
          rest = rest.dropFirst(same.count)
          revisions.append(same.map(operation))
        }
        try await writer.write(revisions: revisions)
        counter.add(events.count)
      }
    }

    private func operation(_ event: WatchEvent) -> Etcdserverpb.RequestOp {
      event.kind == .put ? put(event.key, event.keyValue.value) : .delete(target(event.key))
    }

    private func put(_ key: [UInt8], _ value: [UInt8]) -> Etcdserverpb.RequestOp {
      .put(.init(key: target(key), value: value))
    }

    private func target(_ key: [UInt8]) -> [UInt8] { replacement + key.dropFirst(prefix.count) }

    private func copyAll(
      at revision: Int64,
      _ writer: inout MirrorWriter,
      _ counter: Counter
    ) async throws {
      let progress = ProgressBar("copying", in: .items, isWanted: showsProgress)
      defer { progress.abandon() }
      var total: Int64 = 0
      let pages = KeyPages<Etcdserverpb.RangeResponse>(source, prefix: prefix, revision: revision)
      for try await page in pages {
        total = max(total, page.count)
        try await writer.write(page.kvs.map { put($0.key, $0.value) })
        counter.add(page.kvs.count)
        progress.show(UInt64(counter.count), of: UInt64(max(0, total)))
      }
      progress.finish()
    }
  }
}
