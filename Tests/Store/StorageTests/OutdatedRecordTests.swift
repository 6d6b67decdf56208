import CMartletSupport
import MartletBase
import MartletStorage
import Testing

/// A lost write leaves records that are intact, but outdated. The digests detect them.
@Suite struct OutdatedRecordTests {
  private let directory = TemporaryDirectory()
  private var path: String { directory.file("db") }

  private func withChecksum(_ bytes: [UInt8]) -> [UInt8] {
    bytes + littleEndian(Int64(martlet_crc32c(0, bytes, bytes.count)))[..<4]
  }

  /// The arguments are an LMDB key and its record, without the checksum.
  private func expectDamage(replacing current: [UInt8], with outdated: [UInt8]) throws {
    let content = readFile(path)
    let changed = content.replacing(withChecksum(current), with: withChecksum(outdated))
    let isChanged = changed != content
    try #require(isChanged)
    writeFile(path, changed)
    let error = #expect(throws: StorageError.self) { try LMDBStorage(path: path).contents() }
    #expect(error?.isDamage == true)
  }

  @Test(arguments: [false, true]) func metadata(endsWithItsChecksum: Bool) throws {
    let versions: [[UInt8]] = ["old", "new"].map {
      endsWithItsChecksum ? withChecksum(Array($0.utf8)) : Array($0.utf8)
    }
    let base = try LMDBStorage(path: path)
    for version in versions { try base.commit(RevisionBatch(metadata: [("users", version)])) }
    base.close()
    let head: [UInt8] = Array("musers".utf8) + [0, UInt8(versions[0].count)]
    try expectDamage(replacing: head + versions[1], with: head + versions[0])
  }

  /// The digest covers the whole of a short record, including its checksum.
  @Test func shortChange() throws {
    let base = try LMDBStorage(path: path)
    let store = TieredStorage(over: base)
    store.append(ChangeRevision(main: 2, sub: 0), Record(tombstone: true, bytes: [7]))
    try store.flush()
    base.close()
    let head: [UInt8] = [0x80, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 2, 0]
    try expectDamage(replacing: head + [7], with: head + [8])
  }
}
