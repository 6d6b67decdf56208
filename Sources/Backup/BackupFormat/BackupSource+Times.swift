import MartletBase
import MartletObjectStore
import MartletReplica

extension BackupSource {
  /// How many of the newest objects are tried for a description.
  private static let describedMax = 8

  /// Throws `UnreliableTime` if a replay to `time` has ended next to an entry that was stamped with a wrong clock. Only
  /// later entries reveal that, so the evidence comes from the newest object.
  func check(
    _ time: Timestamp,
    of replay: BackupReplay<some ReplayStorage>,
    in catalog: BackupCatalog
  ) throws {
    let objects = Array(catalog.segments.suffix(Self.describedMax) + catalog.bases.suffix(1))
      .filter { $0.end.index > replay.position.index }.sorted { $0.end.index > $1.end.index }
    var setbacks = try firstDescription(among: objects)?.end.setbacks ?? replay.position.setbacks
    // A clock that is still ahead has recorded no setback, and neither has a backup below feature level 7.
    if let last = objects.first { setbacks = setbacks.noting(.now, at: last.end.time) ?? setbacks }
    try setbacks.check(time, between: [replay.position.time, replay.excludedStamp ?? .unknown])
  }

  /// Skips objects that are damaged or need another key, because they must not prevent the restore of an earlier point.
  private func firstDescription(among objects: [BackupObject]) throws -> ObjectDescription? {
    for object in objects {
      do {
        return try ObjectDecoder(object, keys: keys).readDescription(from: store)
      } catch let error as ObjectStoreError where [.cancelled, .unavailable].contains(error.kind) {
        throw error
      } catch {
        continue
      }
    }
    return nil
  }
}
