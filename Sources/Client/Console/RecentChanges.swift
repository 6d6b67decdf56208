import MartletBase
import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto

/// The latest revisions that changed the keys of an undo's scope, and whose preceding state can still be read.
struct RecentChanges: Sendable {
  /// What one revision did in the scope.
  private struct Change {
    let revision: Int64
    /// The first of its keys.
    let key: [UInt8]
    var created = 0
    var modified = 0
    var deleted = 0
  }

  /// Why the list ends.
  private enum End: String {
    case limit, compaction, beginning
    /// Older revisions were not searched.
    case span
  }

  /// The oldest first.
  private var changes: [Change] = []
  private var end = End.span

  private static let changesMax = 20
  private static let shownKeyBytesMax = 300
  /// A watch reads only forwards, so the search begins with the latest revisions, and is repeated with ten times as many.
  private static let spanFirst: Int64 = 100
  private static let spanMax: Int64 = 10_000
  /// A watch has no deadline of its own.
  private static let timeout = Duration.seconds(60)

  /// With `isExhaustive`, it searches the whole history if necessary.
  static func read(
    _ scope: UndoScope,
    isExhaustive: Bool,
    _ connection: Connection
  ) async throws -> RecentChanges {
    try await withTimeout(max(timeout, connection.timeout)) { () async throws -> RecentChanges in
      do {
        return try await search(scope, spanMax: isExhaustive ? .max : spanMax, connection)
      } catch  where Task.isCancelled {
        throw ConsoleFailure(502, "The search of the history timed out.")
      }
    }
  }

  private static func search(
    _ scope: UndoScope,
    spanMax: Int64,
    _ connection: Connection
  ) async throws -> RecentChanges {
    let prefix = scope.enclosingPrefix
    var probe = Etcdserverpb.RangeRequest(key: Etcdserverpb.RangeRequest.prefix(prefix).key)
    probe.countOnly = true
    let newest = max(1, try await connection.range(probe).header?.revision ?? 1)
    var span = spanFirst
    while true {
      var list = RecentChanges()
      let first = max(1, newest - span + 1)
      let oldest = try await connection.forEachChange(prefix: prefix, from: first) { event in
        if scope.covers(event.key) { list.add(event) }
      }
      list.changes.removeAll { $0.revision <= oldest }
      if list.changes.count > changesMax {
        list.changes.removeFirst()
        list.end = .limit
      } else if first <= oldest {
        list.end = oldest > 1 ? .compaction : .beginning
      }
      if list.end != .span || span >= spanMax { return list }
      span = span > .max / 10 ? .max : span * 10
    }
  }

  /// Keeps one more change than is shown, which proves that there are older ones.
  private mutating func add(_ event: WatchEvent) {
    if changes.last?.revision != event.revision {
      if changes.count > Self.changesMax { changes.removeFirst() }
      changes.append(Change(revision: event.revision, key: event.key))
    }
    let counter: WritableKeyPath<Change, Int> =
      event.kind == .delete ? \.deleted : event.isCreation ? \.created : \.modified
    changes[changes.count - 1][keyPath: counter] += 1
  }

  /// The newest first. Times and authors are omitted where the server does not provide them.
  func json(_ connection: Connection) async -> JSONValue {
    let named = changes.map { Martletpb.KeyChange(key: $0.key, revision: $0.revision) }
    let origins = try? await connection.origins(of: named)
    let rows = changes.enumerated().reversed().map { index, change -> JSONValue in
      [
        "revision": .integer(change.revision),
        "key": .bytes(Array(change.key.prefix(Self.shownKeyBytesMax))),
        "isKeyCut": .bool(change.key.count > Self.shownKeyBytesMax),
        "created": .integer(change.created), "modified": .integer(change.modified),
        "deleted": .integer(change.deleted), "origin": (origins?[index] ?? .init()).pageJSON,
      ]
    }
    return ["changes": .array(rows), "end": .string(end.rawValue), "span": .integer(Self.spanMax)]
  }
}

extension Martletpb.ChangeOrigin {
  var pageJSON: JSONValue {
    [
      "time": time > 0 ? .integer(time) : nil, "author": author.isEmpty ? nil : .bytes(author),
      "isExpiry": isExpiry ? .bool(true) : nil,
    ]
  }
}
