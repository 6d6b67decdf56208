import Glibc
import MartletBase
import MartletStorage
import Testing

/// Files from machines with another page size.
@Suite struct PageSizeTests {
  private let directory = TemporaryDirectory()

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

  @Test(
    "they open, are written to and rewritten, and come as snapshots",
    arguments: [
      2048, 4096, 8192, 16384, 32768,
    ]
  )
  func opens(pageBytes: Int) throws {
    let path = directory.file("db")
    writeFile(path, Self.emptyFile(pageBytes: pageBytes))
    var base = try LMDBStorage(path: path)
    var expected: [ChangeRevision: Record] = [:]
    for round in 0..<3 as Range<Int64> {
      let store = TieredStorage(over: base)
      for main in round * 200..<round * 200 + 200 {
        let revision = ChangeRevision(main: main, sub: 0)
        let length = main % 50 == 0 ? 70_000 : testLength(revision)
        let record = Record(tombstone: main % 5 == 0, bytes: testValue(revision, length: length))
        store.append(revision, record)
        expected[revision] = record
      }
      try store.flush([("round", littleEndian(round))])
      // A scan releases the pages that it has mapped, for which it must know where the map is.
      #expect(try base.contents() == expected)
      base.dropResidentPages()
      base.close()
      base = try LMDBStorage(path: path)
    }
    let copy = directory.file("copy")
    let other = directory.file("other")
    copyFile(base.path, to: copy)
    try LMDBStorage.check(copyAt: copy)
    let target = try LMDBStorage(path: other)
    try target.install(from: copy)
    #expect(try target.contents() == expected)
    // The quota assumes one page size, which every rewritten file gets.
    try base.defragment()
    #expect(readFile(path)[40..<44] == [0, 16, 0, 0])
    #expect(try base.contents() == expected)
    base.close()
    target.close()
  }
}
