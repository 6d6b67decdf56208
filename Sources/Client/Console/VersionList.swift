import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto

/// A part of the history of a key, as the page lists it.
struct VersionList {
  /// The newest first: the revision of each change, how often the key had been changed since it was created, which is
  /// 0 for a deletion, and the size of the value.
  private var versions: [(revision: Int64, version: Int64, bytes: Int)] = []
  /// Why the list ends: see `KeyChanges.End`; `beginning` when there is nothing before.
  private var end = ""

  /// The most versions of a list.
  private static let versionsMax = 50
  private static let livesVersionsMax = 500

  /// The versions since the key was created.
  static func sinceCreation(_ changes: KeyChanges, before: Int64) async throws -> VersionList {
    var list = VersionList()
    let (versions, end) = try await changes.readBack(before: before, limit: versionsMax) {
      (revision: $0.modRevision, version: $0.version, bytes: $0.value.count)
    }
    list.versions = versions
    list.end = end.rawValue
    return list
  }

  /// The changes before the revision at which the key was created, or of a key that does not exist, deletions
  /// included.
  static func earlierLives(_ changes: KeyChanges, before: Int64?) async throws -> VersionList {
    var list = VersionList()
    var isCut = false
    let oldest = try await changes.read(before: before ?? .max) { change in
      switch change {
      case .put(let pair):
        list.versions.append((pair.modRevision, pair.version, pair.value.count))
      case .delete(let revision): list.versions.append((revision, 0, 0))
      }
      guard list.versions.count > livesVersionsMax else { return }
      list.versions.removeFirst()
      isCut = true
    }
    list.versions.reverse()
    list.end = isCut ? KeyChanges.End.limit.rawValue : oldest > 1 ? "compaction" : "beginning"
    return list
  }

  /// The list with the time and author of each version. They are omitted where the server does not provide them.
  func json(of key: [UInt8], _ connection: Connection) async -> JSONValue {
    let changes = versions.map { Martletpb.KeyChange(key: key, revision: $0.revision) }
    let origins = try? await connection.waitingForRate.origins(of: changes)
    let versions = versions.enumerated().map { index, version -> JSONValue in
      let origin = origins?[index] ?? .init()
      return [
        "revision": .integer(version.revision), "version": .integer(version.version),
        "bytes": .integer(version.bytes), "time": origin.time > 0 ? .integer(origin.time) : nil,
        "author": origin.author.isEmpty ? nil : .bytes(origin.author),
        "isExpiry": origin.isExpiry ? .bool(true) : nil,
      ]
    }
    return .object([("versions", .array(versions)), ("end", .string(end))])
  }
}
