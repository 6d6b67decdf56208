import MartletBase
import MartletProto
import Testing

/// Decoding without copies of long `bytes` fields gives the same messages as decoding with copies.
struct BorrowingTests {
  typealias Txn = Etcdserverpb.TxnRequest.View

  /// Lengths around those at which a field is borrowed, and at which a length prefix grows.
  static let lengths = [0, 1, 127, 128, 255, 256, 257, 5000, 16_383, 16_384, 70_000]

  static func content(_ random: inout SeededGenerator) -> [UInt8] {
    let length = lengths[random.below(lengths.count)]
    let head = (0..<min(length, 20)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    return head + [UInt8](repeating: head.first ?? 0, count: length - head.count)
  }

  /// A transaction with nested ones, repeated singular fields, replaced members of oneofs, and unknown fields.
  static func transaction(depth: Int, _ random: inout SeededGenerator) -> [UInt8] {
    var bytes: [UInt8] = []
    for _ in 0...random.below(4) {
      let (first, second) = (content(&random), content(&random))
      let put = Wire.content(2, Wire.content(1, first) + Wire.content(2, second))
      switch random.below(7) {
      case 0: bytes += Wire.content(1, Wire.content(3, first) + Wire.content(7, second))
      case 1: bytes += Wire.content(1, Wire.content(7, first) + Wire.number(4, 256))
      case 2: bytes += Wire.content(1, Wire.content(3, first) + Wire.content(3, second))
      case 3: bytes += Wire.content(3, put + Wire.content(1, Wire.content(1, second)))
      case 4: bytes += Wire.content(99, Array(first.prefix(300)))
      case 5 where depth > 0:
        bytes += Wire.content(2, Wire.content(4, transaction(depth: depth - 1, &random)))
      default: bytes += Wire.content(2, put)
      }
    }
    return bytes
  }

  /// The decoded message, encoded again; nil if it is rejected.
  static func reencoded(_ bytes: [UInt8], borrowing: Bool, in arena: Arena = Arena()) -> [UInt8]? {
    defer { withExtendedLifetime(arena) {} }
    return bytes.withUnsafeBytes { bytes -> [UInt8]? in
      let view =
        borrowing ? (try? Txn(borrowing: bytes, in: arena)) : (try? Txn(decoding: bytes, in: arena))
      guard let view else { return nil }
      var writer = ByteWriter()
      view.encode(into: &writer)
      return [UInt8](writer.bytes)
    }
  }

  @Test func randomAndDamagedMessagesDecodeAlike() {
    var random = SeededGenerator(seed: 29)
    for round in 0..<500 {
      var bytes = Self.transaction(depth: 3, &random)
      if round % 3 == 0 { bytes[random.below(min(bytes.count, 12))] &+= 1 }
      let isSame = Self.reencoded(bytes, borrowing: true) == Self.reencoded(bytes, borrowing: false)
      #expect(isSame, "round \(round)")
    }
  }

  static func put(valueBytes: Int) -> [UInt8] {
    Wire.content(2, Wire.content(2, [UInt8](repeating: 7, count: valueBytes)))
  }

  @Test func aLongValueIsNotCopied() {
    let (bytes, arena) = (Wire.content(2, Self.put(valueBytes: 1 << 20)), Arena())
    let isSame = Self.reencoded(bytes, borrowing: true, in: arena) == bytes
    #expect(isSame)
    #expect(arena.heldBytes < 16 << 10)
  }

  @Test func repeatedSingularMessagesAreMerged() {
    let key = Wire.content(2, Wire.content(1, [UInt8](repeating: 1, count: 256)))
    let bytes = Wire.content(2, Self.put(valueBytes: 50_000) + key)
    let isSame = Self.reencoded(bytes, borrowing: true) == Self.reencoded(bytes, borrowing: false)
    #expect(isSame)
  }

  /// Members of earlier versions copy, and must be able to apply every entry that this one proposes.
  @Test(arguments: [(5_000_000, 0), (100_000, 10_000), (400_000, 24_000), (400_000, 100_000)])
  func theArenaLimitRejectsTheSameMessages(valueBytes: Int, operationCount: Int) {
    let operations = [[UInt8]](
      repeating: Wire.content(2, Wire.content(1, [])),
      count: operationCount
    )
    let bytes = Wire.content(2, Self.put(valueBytes: valueBytes)) + operations.flatMap { $0 }
    let accepted = [true, false].map {
      Self.reencoded(bytes, borrowing: $0, in: Arena(bytesMax: 4 << 20)) != nil
    }
    #expect(accepted[0] == accepted[1])
  }
}
