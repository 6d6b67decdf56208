import MartletBackupFormat
import MartletBase
import MartletObjectStore
import MartletReplica
import Testing

@Suite struct CatalogTests {
  static let history = HistoryID(0xabc) ?? .random()

  /// Ten indexes are an hour.
  static func point(_ index: UInt64) -> RestorePoint {
    RestorePoint(
      index: LogIndex(index),
      revision: Revision(Int64(index)),
      time: Timestamp(milliseconds: 1_798_193_700_000 + Int64(index) * 360_000)
    )
  }

  static func base(_ index: UInt64) -> BackupObject {
    BackupObject(.base, of: history, end: point(index))
  }

  static func segment(_ start: UInt64, _ end: UInt64) -> BackupObject {
    BackupObject(.segment(start: LogIndex(start)), of: history, end: point(end))
  }

  @Test func names() {
    let name = "history-0000000000000abc/log/2026-12-25T11/00000000000000000010-10-1798197300000-4"
    #expect(Self.segment(4, 10).name == name)
    for object in [Self.segment(4, 10), Self.base(4)] {
      #expect(BackupObject(StoredObject(name: object.name, bytes: 0)) == object)
    }
    for other in ["", "/", "1-2-3", name + ".tmp", name + "0", name + "-1", name.uppercased()] {
      #expect(BackupObject(StoredObject(name: other, bytes: 0)) == nil)
    }
  }

  @Test func aListingContinuesAfterAPoint() throws {
    let store = MemoryObjectStore()
    let segments = (0..<120).map { Self.segment($0, $0 + 1) }
    for segment in segments { store[segment.name] = [] }
    for index in 0...120 {
      let start = BackupObject.segmentName(of: Self.history, after: Self.point(UInt64(index)))
      let found = try store.backupObjects(in: BackupObject.logFolder(Self.history), after: start)
      #expect(found == Array(segments[index...]))
    }
  }

  @Test func overlapsAreBridgedAndGapsAreNot() {
    let objects = [
      Self.base(5), Self.segment(2, 8), Self.segment(10, 12), Self.segment(7, 14), Self.base(14),
      Self.segment(14, 16), Self.segment(20, 22), Self.base(21), Self.segment(30, 31),
    ]
    let catalog = BackupCatalog(Self.history, objects: objects.reversed())
    #expect(catalog.chain(after: LogIndex(5)) == [objects[1], objects[3], objects[5]])
    #expect(
      catalog.windows.map { [$0.first.index.rawValue, $0.last.index.rawValue] } == [
        [5, 16], [21, 22],
      ]
    )
    #expect(catalog.latest == Self.point(22))
    #expect(BackupCatalog(Self.history, objects: [objects[1]]).latest == nil)
  }

  @Test func oneMissingEntryIsAGap() {
    let objects: [BackupObject] = [Self.base(5), Self.segment(5, 8), Self.segment(9, 12)]
    let catalog = BackupCatalog(Self.history, objects: objects)
    #expect(catalog.latest == Self.point(8))
    #expect(catalog.gaps.map(\.lastMissing) == [LogIndex(9)])
  }

  @Test func aURLMayNameAHistory() throws {
    let named = try BackupLocation("s3://bucket/history-0000000000000abc/")
    #expect(named.target.description == "s3://bucket" && named.history == Self.history)
    #expect(try BackupLocation("s3://history-0000000000000abc").history == nil)
    #expect(try BackupLocation("file:///backups/history-abc").history == nil)
  }
}
