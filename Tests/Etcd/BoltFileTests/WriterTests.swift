import Foundation
import MartletBase
import MartletBoltFile
import MartletTestSupport
import Testing

@Suite struct WriterTests {
  private let directory = TemporaryDirectory()

  private func write(_ buckets: [(String, [Pair])]) throws -> String {
    try directory.write(database(buckets), to: "\(UUID().uuidString).db")
  }

  /// The database with these buckets, taken in pieces of `pieceBytes` while it is made.
  private func database(
    _ buckets: [(String, [Pair])],
    pieceBytes: Int = 100_000
  ) throws -> [UInt8] {
    var bytes: [UInt8] = []
    func put(to writer: BoltWriter) throws -> BoltLayout {
      for (name, pairs) in buckets {
        writer.beginBucket(name)
        for pair in pairs {
          try writer.put(pair.key, pair.value)
          while writer.readyBytes >= pieceBytes { writer.take(pieceBytes) { bytes += $0 } }
        }
        try writer.endBucket()
      }
      return try writer.finish()
    }
    let layout = try put(to: BoltWriter())
    #expect(bytes.isEmpty)
    let writer = BoltWriter(layout)
    #expect(try put(to: writer) == layout)
    while writer.readyBytes > 0 { writer.take(pieceBytes) { bytes += $0 } }
    #expect(bytes.count == layout.sizeBytes)
    return bytes
  }

  /// Ascending keys of `keyBytes` with values of up to `valueBytesMax`.
  private func pairs(
    _ count: Int,
    keyBytes: Int,
    valueBytesMax: Int,
    _ numbers: inout SeededGenerator
  ) -> [Pair] {
    var counting = [UInt8](0...255)
    while counting.count < valueBytesMax + 256 { counting += counting }
    return (0..<count).map { index in
      var key = withUnsafeBytes(of: UInt64(index).bigEndian) { Array($0) }
      while key.count < keyBytes { key.append(UInt8(truncatingIfNeeded: numbers.next())) }
      let length = Int.random(in: 0...valueBytesMax, using: &numbers)
      return Pair(key: key, value: Array(counting[(index % 256)..<(index % 256 + length)]))
    }
  }

  /// What is written is read back, for trees of different heights: empty, one leaf, and branches
  /// above branches.
  @Test(arguments: [0, 1, 2, 3, 50, 113, 114, 227, 228, 5000, 40_000])
  func whatIsWrittenIsRead(count: Int) throws {
    var numbers = SeededGenerator(seed: UInt64(count))
    let many = pairs(count, keyBytes: 17, valueBytesMax: 60, &numbers)
    let path = try write([("a", []), ("many", many), ("z", [Pair(key: [1], value: [2])])])
    let file = try BoltFile(path: path)
    try file.check()
    let found = try contents(of: file)
    #expect(found.keys.sorted() == ["a", "many", "z"])
    #expect(found["many"] == many)
    #expect(found["a"] == [])
    #expect(found["z"] == [Pair(key: [1], value: [2])])
    #expect(try file.bucket("many") != nil)
    #expect(try file.bucket("none") == nil)
  }

  @Test(arguments: [(60, 8, 20_000), (300, 3000, 100), (5, 32_000, 300_000), (900, 900, 9000)])
  func longKeysAndValues(count: Int, keyBytes: Int, valueBytesMax: Int) throws {
    var numbers = SeededGenerator(seed: 7)
    let many = pairs(count, keyBytes: keyBytes, valueBytesMax: valueBytesMax, &numbers)
    let file = try BoltFile(path: try write([("many", many)]))
    try file.check()
    #expect(try contents(of: file)["many"] == many)
  }

  @Test(arguments: [3000, 6000, 20_000])
  func leavesHaveLittlePadding(valueBytesMax: Int) throws {
    var numbers: SeededGenerator = SeededGenerator(seed: 5)
    let many: [Pair] = pairs(1000, keyBytes: 17, valueBytesMax: valueBytesMax, &numbers)
    let content: Int = many.reduce(0) { $0 + $1.key.count + $1.value.count }
    #expect(try database([("many", many)]).count < content + content / 12)
  }

  /// Each element fills whole pages, so no number of them reduces the padding.
  @Test func aLeafIsBoundedDespiteItsPadding() throws {
    let value: [UInt8] = Array(repeating: 1, count: BoltWriter.pageBytes - 17)
    let file = try BoltFile(
      path: try write([("b", (0..<200).map { Pair(key: [$0], value: value) })])
    )
    var counts: [UInt64: Int] = [:]
    try file.forEachBucket { _, bucket in
      try file.forEach(in: bucket) { counts[$0.page, default: 0] += 1 }
    }
    #expect(counts.values.max() == 32)
  }

  /// However the bytes are taken, they are the same.
  @Test(.optimizedBuild, arguments: [1, 4095, 4096, 10_000, 262_144, .max])
  func piecesOfAnySize(pieceBytes: Int) throws {
    var numbers = SeededGenerator(seed: 3)
    let short = pairs(2000, keyBytes: 17, valueBytesMax: 300, &numbers)
    let long = pairs(8, keyBytes: 17, valueBytesMax: 700_000, &numbers)
    let buckets = [("long", long), ("short", short)]
    let bytes = try database(buckets, pieceBytes: pieceBytes)
    #expect(bytes == (try database(buckets)))
  }

  @Test func otherContentThanWasMeasuredIsRefused() throws {
    func put(_ count: Int, to writer: BoltWriter) throws -> BoltLayout {
      writer.beginBucket("b")
      for number in 0..<count { try writer.put([UInt8(number)], Array(repeating: 1, count: 3000)) }
      try writer.endBucket()
      return try writer.finish()
    }
    let layout = try put(5, to: BoltWriter())
    #expect {
      try put(6, to: BoltWriter(layout))
    } throws: { "\($0)".contains("has changed since it was measured") }
  }

  @Test func manyBuckets() throws {
    let names = (100..<400).map { "bucket-\($0)" }
    let path = try write(names.map { ($0, [Pair(key: Array($0.utf8), value: [])]) })
    let file = try BoltFile(path: path)
    try file.check()
    #expect(try contents(of: file).keys.sorted() == names)
  }

  @Test func whatBboltDoesNotTakeIsRefused() throws {
    let writer = BoltWriter()
    writer.beginBucket("b")
    try writer.put([2], [])
    #expect(throws: BoltError.unwritable(reason: "a key is out of order")) {
      try writer.put([2], [])
    }
    #expect(throws: BoltError.unwritable(reason: "a key is out of order")) {
      try writer.put([1, 9], [])
    }
    #expect(throws: BoltError.unwritable(reason: "bbolt does not support keys of 0 bytes")) {
      try writer.put([], [])
    }
    #expect(throws: BoltError.unwritable(reason: "bbolt does not support keys of 32769 bytes")) {
      try writer.put([UInt8](repeating: 3, count: 32_769), [])
    }
  }
}
