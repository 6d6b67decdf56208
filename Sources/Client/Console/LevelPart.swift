import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto

/// The beginning of a level of the tree, as the page loads it: as much as fits, and as can be read quickly.
enum LevelPart {
  /// The most entries that are read at a time.
  private static let entriesMax = 200
  /// After this time a part ends early, when members take long to count.
  private static let patience = Duration.milliseconds(400)

  /// A level that consists of a single folder comes with the level in it.
  static func read(_ level: TreeLevel) async throws -> JSONValue {
    let clock = ContinuousClock()
    let deadline = clock.now + patience
    var entries = level.makeAsyncIterator()
    var rows: [JSONValue] = []
    while rows.count < entriesMax, rows.isEmpty || clock.now < deadline,
      let entry = try await entries.next()
    {
      rows.append(
        .object([
          ("name", .bytes(Array(entry.name.dropFirst(level.prefix.count)))),
          ("isFolder", .bool(entry.isDirectory)), ("count", .integer(entry.count)),
          ("hasLease", .bool(entry.lease != 0)),
        ])
      )
    }
    var fields: [(name: String, value: JSONValue)] = [
      ("revision", .integer(entries.revision)), ("count", .integer(entries.count)),
      ("next", entries.rest.map { .bytes($0) } ?? .null), ("entries", .array(rows)),
    ]
    if level.connection.readable?.cover(.prefix(level.prefix)) == false {
      fields.append(("isPartial", .bool(true)))
    }
    if let inner = entries.onlyDirectory { fields.append(("inner", try await read(inner))) }
    return .object(fields)
  }
}
