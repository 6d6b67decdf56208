import FoundationEssentials
import MartletBase
import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto

/// The page's calls about keys. Bytes are base64 in JSON.
enum KeyMethods {
  static func all(_ store: ConsoleStore) -> [String: ConsoleMethod] {
    let connection = store.connection
    return [
      "level": .call { (request: LevelRequest) in
        let start = request.start.map { [UInt8]($0) }
        let view: Connection = try await store.view(of: request.prefix)
        return try await LevelPart.read(
          TreeLevel(view, below: [UInt8](request.prefix), from: start)
        )
      },
      "sizes": .stream { (request: LevelRequest, lines) in
        let start = request.start.map { [UInt8]($0) }
        let view: Connection = try await store.view(of: request.prefix)
        try await KeyScan(view, lines).sizes(below: [UInt8](request.prefix), from: start)
      },
      "estimates": .call { (request: EstimateRequest) in
        let means = try await KeyScan.meanBytes(
          of: request.names.map { [UInt8]($0) },
          below: [UInt8](request.prefix),
          try await store.view(of: request.prefix)
        )
        return .array(means.map { .integer($0) })
      },
      "search": .stream { (request: SearchRequest, lines) in
        let view: Connection = try await store.view(of: request.prefix)
        try await KeyScan(view, lines).search(request, store.decoder)
      },
      "key": .call { (request: KeyRequest) in try await key(request, store) },
      "keyRevision": .call { (request: KeyRequest) in
        var range = Etcdserverpb.RangeRequest(key: [UInt8](request.key))
        range.keysOnly = true
        return [
          "modRevision": .integer(try await connection.range(range).kvs.first?.modRevision ?? 0)
        ]
      },
      "put": .call(changes: true) { (request: PutRequest) in try await put(request, connection) },
      "syntax": .call { (request: SyntaxRequest) in
        let objection: String? = ValueSyntax.objection(
          to: [UInt8](request.new),
          replacing: [UInt8](request.old)
        )
        return ["objection": objection.map { .string($0) }]
      },
      "delete": .call(changes: true) { (request: DeleteRequest) in
        let key = [UInt8](request.key)
        return try await change(key, from: request.modRevision, .delete, connection)
      },
      "history": .call { (request: HistoryRequest) in
        let key = [UInt8](request.key)
        let changes = KeyChanges(connection: connection, key: key)
        let list = try await VersionList.sinceCreation(changes, before: request.before ?? 0)
        return await list.json(of: key, connection)
      },
      "lives": .call { (request: HistoryRequest) in
        let key = [UInt8](request.key)
        let changes = KeyChanges(connection: connection, key: key)
        let list = try await VersionList.earlierLives(changes, before: request.before)
        return await list.json(of: key, connection)
      },
      "watch": .stream { (request: WatchRequest, lines) in
        try await watch(request, lines, try await store.view(of: request.prefix))
      },
    ]
  }

  // MARK: Requests

  struct LevelRequest: Decodable, Sendable {
    var prefix: Data
    /// Where a part of the level begins; nil for its first part.
    var start: Data?
  }

  struct EstimateRequest: Decodable, Sendable {
    var prefix: Data
    /// Of keys and folders, without the prefix.
    var names: [Data]
  }

  struct KeyRequest: Decodable, Sendable {
    var key: Data
    /// 0 or nil for the newest.
    var revision: Int64?
  }

  struct PutRequest: Decodable, Sendable {
    var key: Data
    var value: Data
    /// The revision of the key that was edited; 0 for a key that must not exist.
    var modRevision: Int64
    /// In seconds: the key gets a lease of its own. nil: it keeps the lease that it has.
    var ttl: Int64?
  }

  struct SyntaxRequest: Decodable, Sendable {
    var old: Data
    var new: Data
  }

  struct DeleteRequest: Decodable, Sendable {
    var key: Data
    var modRevision: Int64
  }

  struct HistoryRequest: Decodable, Sendable {
    var key: Data
    /// Only what is older than this revision; 0 or nil for everything.
    var before: Int64?
  }

  struct WatchRequest: Decodable, Sendable {
    var prefix: Data
  }

  // MARK: One key

  private static func key(_ request: KeyRequest, _ store: ConsoleStore) async throws -> JSONValue {
    let connection = store.connection
    var range = Etcdserverpb.RangeRequest(key: [UInt8](request.key))
    range.revision = request.revision ?? 0
    let result = try await connection.range(range)
    var fields: [(name: String, value: JSONValue)] = [("revision", .integer(result.revision))]
    guard let pair = result.kvs.first else { return .object(fields) }
    fields.append(("key", json(pair)))
    let change = Martletpb.KeyChange(key: pair.key, revision: pair.modRevision)
    if range.revision == 0, let origin = try? await connection.origins(of: [change]).first {
      fields.append(("origin", origin.pageJSON))
    }
    if let decoded = store.decoder.decode(pair.value) {
      let text = String(decoding: decoded.text, as: UTF8.self)
      fields.append(
        ("decoded", ["format": .string(decoded.format.rawValue), "text": .string(text)])
      )
    }
    var leases = LeaseLookup(connection)
    if let status = try? await leases.statuses(of: [pair.lease])[pair.lease] {
      fields.append(("secondsLeft", .integer(status.timeLeft.components.seconds)))
      fields.append(("ttl", .integer(status.ttl.components.seconds)))
    }
    return .object(fields)
  }

  private static func put(
    _ request: PutRequest,
    _ connection: Connection
  ) async throws -> JSONValue {
    let key = [UInt8](request.key)
    guard !key.isEmpty else { throw ConsoleFailure(400, "The key must not be empty.") }
    if let ttl = request.ttl, ttl <= 0 {
      throw ConsoleFailure(400, "The TTL must be at least one second.")
    }
    return try await connection.withNewLease(ttl: request.ttl) { lease in
      let put = GuardedChange.put([UInt8](request.value), lease: lease)
      return try await change(key, from: request.modRevision, put, connection)
    }
  }

  /// Changes a key if it is unchanged since `modRevision`. Otherwise the error contains the key's
  /// current state.
  private static func change(
    _ key: [UInt8],
    from modRevision: Int64,
    _ change: GuardedChange,
    _ connection: Connection
  ) async throws -> JSONValue {
    switch try await change.commit(to: key, at: modRevision, connection) {
    case .done(let revision): return .object([("revision", .integer(revision))])
    case .changedMeanwhile(let current):
      var failure = ConsoleFailure(
        409,
        current == nil
          ? "Another client has deleted this key. Nothing was changed."
          : modRevision == 0
            ? "This key already exists. Nothing was changed."
            : "Another client has modified this key. Nothing was overwritten."
      )
      failure.more = [("current", current.map(json) ?? .null)]
      throw failure
    }
  }

  // MARK: Changes

  /// The longest part of a value that an event has, in bytes.
  private static let previewBytesMax = 2 << 10

  /// A user who may read several parts of the prefix needs a watch for each. Their events are sent as they arrive.
  private static func watch(
    _ request: WatchRequest,
    _ lines: JSONLines,
    _ connection: Connection
  ) async throws {
    let ranges: [KeyRange] = connection.watchedRanges(prefix: [UInt8](request.prefix))
    let watches: [Watch] = try await Concurrency.map(ranges) {
      try await connection.client.watch($0)
    }
    try await lines.send(["revision": .integer(watches.map(\.revision).max() ?? 0)])
    try await withThrowingTaskGroup(of: (Watch, WatchBatch?).self) { group in
      for watch in watches { group.addTask { try await next(of: watch) } }
      while case (let watch, let batch?)? = try await group.next() {
        try await lines.send(["events": .array(batch.events.map { json($0) })])
        group.addTask { try await next(of: watch) }
      }
      group.cancelAll()
    }
  }

  private static func next(of watch: Watch) async throws -> (Watch, WatchBatch?) {
    var batches = watch.batches.makeAsyncIterator()
    return (watch, try await batches.next())
  }

  // MARK: JSON

  private static func json(_ event: WatchEvent) -> JSONValue {
    var pair = event.keyValue.message
    let summary = ValueDecoder.summary(of: pair.value)
    pair.value = summary.map { Array($0.utf8) } ?? Array(pair.value.prefix(previewBytesMax))
    return .object([
      ("kind", .string(event.kind == .delete ? "delete" : event.isCreation ? "create" : "put")),
      ("bytes", .integer(event.keyValue.value.count)), ("key", json(pair)),
    ])
  }

  private static func json(_ pair: Mvccpb.KeyValue) -> JSONValue {
    let lease = pair.lease == 0 ? "" : LeaseID(rawValue: pair.lease).description
    return .object([
      ("key", .bytes(pair.key)), ("value", .bytes(pair.value)),
      ("createRevision", .integer(pair.createRevision)),
      ("modRevision", .integer(pair.modRevision)), ("version", .integer(pair.version)),
      ("lease", .string(lease)),
    ])
  }
}
