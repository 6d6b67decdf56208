import CMartletLMDB
import Foundation
import MartletBase
import MartletConversion
import MartletStorage
import Testing

/// Cases that the released data lacks, in files that LMDB writes directly.
@Suite struct OldStoreTests {
  private typealias Entry = (key: [UInt8], value: [UInt8])

  private let released: Released

  init() throws { released = try Released(.plain) }

  private static func key(_ main: UInt8) -> [UInt8] {
    [0x80, 0, 0, 0, 0, 0, 0, main] + [UInt8](repeating: 0, count: 8)
  }

  private static let entries: [Entry] = [
    (Array("f".utf8), [1, 0, 0, 0]), (Array("mname".utf8), [5]), (key(2), [0, 7]),
    (key(3), [1, 8]),
    (key(4), [UInt8](repeating: 0, count: 70_000)),
  ]

  /// An LMDB file without records, which consists of two headers on a page each.
  private static func emptyFile(pageBytes: Int) -> [UInt8] {
    var file = [UInt8](repeating: 0, count: 2 * pageBytes)
    file.withUnsafeMutableBytes { bytes in
      for number in 0..<2 {
        let page = UnsafeMutableRawBufferPointer(
          rebasing: bytes[number * pageBytes..<(number + 1) * pageBytes]
        )
        page.storeBytes(of: UInt64(number), as: UInt64.self)
        page.storeBytes(of: 8, toByteOffset: 10, as: UInt16.self)
        page.storeBytes(of: 0xBEEF_C0DE, toByteOffset: 16, as: UInt32.self)
        page.storeBytes(of: 1, toByteOffset: 20, as: UInt32.self)
        page.storeBytes(of: 1 << 20, toByteOffset: 32, as: UInt64.self)
        page.storeBytes(of: UInt32(pageBytes), toByteOffset: 40, as: UInt32.self)
        page.storeBytes(of: 8, toByteOffset: 44, as: UInt16.self)
        // Neither the list of free pages nor the database has a root page.
        for root in [80, 128] { page.storeBytes(of: .max, toByteOffset: root, as: UInt64.self) }
        page.storeBytes(of: 1, toByteOffset: 136, as: UInt64.self)
        page.storeBytes(of: UInt64(number), toByteOffset: 144, as: UInt64.self)
      }
    }
    return file
  }

  /// Opens the store's file with LMDB, and commits what `body` does.
  private func change(_ body: (_ transaction: OpaquePointer?, MDB_dbi) throws -> Void) throws {
    var environment: OpaquePointer?
    var transaction: OpaquePointer?
    var database: MDB_dbi = 0
    mdb_env_create(&environment)
    defer { mdb_env_close(environment) }
    mdb_env_set_mapsize(environment, 16 << 20)
    try #require(
      mdb_env_open(environment, released.file, UInt32(MDB_NOSUBDIR | MDB_NOLOCK), 0o600) == 0
    )
    mdb_txn_begin(environment, nil, 0, &transaction)
    mdb_dbi_open(transaction, nil, 0, &database)
    try body(transaction, database)
    try #require(mdb_txn_commit(transaction) == 0)
  }

  private func withValue(_ bytes: [UInt8], _ body: (inout MDB_val) -> Int32) -> Int32 {
    var bytes = bytes
    return bytes.withUnsafeMutableBytes { bytes in
      var value = MDB_val(mv_size: bytes.count, mv_data: bytes.baseAddress)
      return body(&value)
    }
  }

  private func write(_ entries: [Entry], pageBytes: Int = 4096) throws {
    try overwrite(released.file, with: Data(Self.emptyFile(pageBytes: pageBytes)))
    try change { transaction, database in
      for entry in entries {
        let status = withValue(entry.key) { key in
          withValue(entry.value) { mdb_put(transaction, database, &key, &$0, 0) }
        }
        try #require(status == 0)
      }
    }
  }

  @Test(arguments: [4096, 16384, 32768]) func everyPageSizeBecomes4096(pageBytes: Int) throws {
    try write(Self.entries, pageBytes: pageBytes)
    try released.convert()
    let content = try released.content()
    #expect(content.metadata == ["name": Data([5])])
    #expect(
      content.changes.sorted { $0.key < $1.key }.map(\.value)
        == Self.entries[2...].map { Data($0.value) }
    )
    #expect(try Array(bytes(of: released.file)[40..<44]) == [0, 16, 0, 0])
  }

  @Test func anUnfinishedFlushIsOmitted() throws {
    try write(Self.entries + [(Array("u".utf8), Self.key(3))])
    try released.convert()
    #expect(try released.content().changes.keys.map(\.main) == [2])
    #expect(try LMDBStorage.inspecting(released.file, key: nil).unfinishedFlush() == nil)
  }

  @Test(
    arguments: [
      (Array("xname".utf8), [5]), (Array("m".utf8), [5]), (Array("m\u{e9}".utf8), [5]),
      (Array("u".utf8), [1]), (key(5), [2, 7]), (key(5), []), (key(4) + [1], [0]),
      ([0x90], [0, 7]),
    ] as [([UInt8], [UInt8])]
  )
  func aMalformedEntryIsDamage(key: [UInt8], value: [UInt8]) throws {
    try write(Self.entries + [(key, value)])
    let before = try released.files()
    let error = #expect(throws: StorageError.self) { try released.convert() }
    #expect(error?.isDamage == true)
    #expect(try released.files() == before)
  }

  /// The pages are sound, so only the summary can show the loss.
  @Test(arguments: [false, true]) func aMissingRecordIsDamage(isMetadata: Bool) throws {
    let checked = try Released(.checked)
    let last = try #require(checked.content().changes.keys.max())
    let main = withUnsafeBytes(of: (UInt64(last.main) | 1 << 63).bigEndian) { Array($0) }
    let sub = withUnsafeBytes(of: last.sub.bigEndian) { Array($0) }
    try overwrite(released.file, with: bytes(of: checked.file))
    try change { transaction, database in
      let key = isMetadata ? Array("mreplica.auth".utf8) : main + sub
      try #require(withValue(key) { mdb_del(transaction, database, &$0, nil) } == 0)
    }
    let error = #expect(throws: StorageError.self) { try released.convert() }
    #expect(
      error?.description.contains(
        isMetadata ? "metadata is missing" : "not those that were written"
      ) == true
    )
  }
}
