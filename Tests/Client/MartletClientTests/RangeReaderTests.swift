import Glibc
import MartletBase
import MartletClient
import MartletProto
import Synchronization
import Testing

/// Names that ascend with their numbers.
enum KeyNames: CaseIterable {
  case decimal, hashed, kubernetes, binary, highBytes, longPrefix

  func key(_ number: Int) -> [UInt8] {
    switch self {
    case .decimal: Array("key-\(1_000_000 + number)".utf8)
    case .hashed:
      Array(String(0x1000_0000 + number * 9973 + number * number % 9973, radix: 16).utf8)
    case .kubernetes:
      Array(
        "/registry/\(number < 9000 ? "leases" : "pods")/ns-\(10000 + number / 70)/web-\(100 + number % 70)"
          .utf8
      )
    case .binary: Self.bytes(number)
    case .highBytes: Self.bytes(number - 1_000_000)
    case .longPrefix: Array(repeating: 97, count: 150) + Array(String(1_000_000 + number).utf8)
    }
  }

  private static func bytes(_ number: Int) -> [UInt8] {
    withUnsafeBytes(of: number.bigEndian) { Array($0) }
  }
}

/// A server without `RangeStream` that counts the rest of the range for each page, as etcd does. To be fast, it names only the
/// first and the last key of a page.
private final class CountingServer: RangeSource {
  struct Work {
    var requests: Int = 0
    var countedKeys: Int = 0
    /// The size of all responses, including the rejected ones.
    var madeBytes: Int = 0
    var requestsWithoutRevision: Int = 0
  }

  let names: KeyNames
  let keyCount: Int
  let work = Mutex(Work())
  private let operationsMax: Int
  private let value: (@Sendable (_ number: Int) -> [UInt8])?

  init(
    _ names: KeyNames,
    keyCount: Int,
    operationsMax: Int = 128,
    value: (@Sendable (Int) -> [UInt8])? = nil
  ) {
    self.names = names
    self.keyCount = keyCount
    self.operationsMax = operationsMax
    self.value = value
  }

  var streaming: KV? { nil }

  func page<Piece: RangePiece>(
    _ request: Etcdserverpb.RangeRequest,
    bytesMax: Int
  ) throws(ClientError) -> Piece {
    let range: Range<Int> = count(request)
    let found: Range<Int> = range.prefix(Int(request.limit))
    var response = Etcdserverpb.RangeResponse(more: found != range, count: Int64(range.count))
    response.header = .init(revision: 7)
    response.kvs = Array(repeating: .init(), count: found.count)
    if let value { response.kvs = found.map { .init(value: value($0)) } }
    if !found.isEmpty {
      response.kvs[0].key = names.key(found.lowerBound)
      response.kvs[found.count - 1].key = names.key(found.upperBound - 1)
    }
    work.withLock { work in
      work.requests += 1
      work.madeBytes += response.contentBytes
    }
    guard response.contentBytes <= bytesMax else {
      throw ClientError(.other, "grpc: received message larger than max", outcome: .notDone)
    }
    return try Piece(converting: response)
  }

  func counts(_ requests: [Etcdserverpb.RangeRequest]) throws(ClientError) -> [Int64] {
    work.withLock { $0.requests += 1 }
    guard requests.count <= operationsMax else {
      throw ClientError(.tooManyOperations, "too many operations", outcome: .refused)
    }
    return requests.map { Int64(count($0).count) }
  }

  private func count(_ request: Etcdserverpb.RangeRequest) -> Range<Int> {
    let end: Int = request.rangeEnd == RangeEnd.none ? keyCount : position(of: request.rangeEnd)
    let range: Range<Int> = position(of: request.key)..<end
    work.withLock { work in
      work.countedKeys += range.count
      if request.revision != 7 { work.requestsWithoutRevision += 1 }
    }
    return range
  }

  private func position(of key: [UInt8]) -> Int {
    var open: Range<Int> = 0..<keyCount
    while !open.isEmpty {
      let middle: Int = open.lowerBound + open.count / 2
      let isBefore: Bool = Self.precedes(names.key(middle), key)
      open = isBefore ? middle + 1..<open.upperBound : open.lowerBound..<middle
    }
    return open.lowerBound
  }

  /// `lexicographicallyPrecedes` is slow in unoptimized code.
  private static func precedes(_ first: [UInt8], _ second: [UInt8]) -> Bool {
    let order: Int32 = memcmp(first, second, min(first.count, second.count))
    return order == 0 ? first.count < second.count : order < 0
  }
}

@Suite struct RangeReaderTests {
  private typealias Reader = RangeReader<Etcdserverpb.RangeResponse>
  private static let all = Etcdserverpb.RangeRequest(key: [0], rangeEnd: RangeEnd.none)

  /// Checks that the pieces have all keys in order, and exact counts. Returns the size of the largest piece.
  @discardableResult
  private func readAll(_ server: CountingServer, pageKeysMax: Int64 = .max) async throws -> Int {
    var reader = Reader(server, Self.all)
    reader.pageKeysMax = pageKeysMax
    var position: Int = 0
    var largest: Int = 0
    while let piece = try await reader.next() {
      try #require(piece.count == server.keyCount - position)
      try #require(piece.kvs.first?.key == server.names.key(position))
      position += piece.keyCount
      try #require(piece.more == (position < server.keyCount))
      largest = max(largest, piece.contentBytes)
    }
    #expect(position == server.keyCount)
    return largest
  }

  /// Pages that reach to the end would count each key 75 times.
  @Test(arguments: KeyNames.allCases)
  func eachKeyIsCountedAFewTimes(names: KeyNames) async throws {
    let server = CountingServer(names, keyCount: 150_000)
    try await readAll(server, pageKeysMax: 1000)
    let work: CountingServer.Work = server.work.withLock { $0 }
    #expect(work.countedKeys < 20 * server.keyCount)
    #expect(work.requests < 230)
    #expect(work.requestsWithoutRevision == 1)
  }

  @Test(arguments: [0, 16])
  func aServerMayAllowFewOperations(operationsMax: Int) async throws {
    let server = CountingServer(.decimal, keyCount: 60_000, operationsMax: operationsMax)
    try await readAll(server, pageKeysMax: 1000)
    #expect(server.work.withLock { $0.requests } < 100)
  }

  /// Each case has about 600 large values.
  @Test(arguments: [(2000, 600), (700, 210), (40, 12)])
  func piecesStaySmallWhenLargeValuesFollowSmallOnes(smallCount: Int, largeCount: Int) async throws
  {
    let large = [UInt8](repeating: 1, count: 1 << 20)
    let server = CountingServer(.binary, keyCount: 2600) { number in
      number % (smallCount + largeCount) < smallCount ? [1] : large
    }
    #expect(try await readAll(server) <= PageSize.bytesMax)
    #expect(server.work.withLock { $0.madeBytes } < 8 * 600 * large.count)
  }

  @Test func aValueAboveTheBoundIsReadAlone() async throws {
    let huge = [UInt8](repeating: 1, count: 3 * PageSize.bytesMax)
    let server = CountingServer(.binary, keyCount: 300) { $0 == 100 ? huge : [1] }
    #expect(try await readAll(server) == huge.count + 8)
    #expect(server.work.withLock { $0.requests } < 40)
  }

  @Test func theCountAfterASkipIsExact() async throws {
    let server = CountingServer(.decimal, keyCount: 100_000)
    var reader = Reader(server, Self.all, skips: true)
    reader.pageKeysMax = 64
    var position: Int = 0
    while let piece = try await reader.next() {
      try #require(piece.count == server.keyCount - position)
      guard let first = piece.kvs.first else { continue }
      try #require(first.key == server.names.key(position))
      position = min(position + 777, server.keyCount)
      reader.skip(to: server.names.key(position - 1) + [0])
    }
    #expect(position == server.keyCount)
    #expect(server.work.withLock { $0.countedKeys } < 20 * server.keyCount)
  }

  @Test func aLimitBoundsAllPieces() async throws {
    var request: Etcdserverpb.RangeRequest = Self.all
    request.limit = 9001
    var reader = Reader(CountingServer(.decimal, keyCount: 100_000), request)
    var keyCount: Int = 0
    while let piece = try await reader.next() {
      keyCount += piece.keyCount
      #expect(piece.more)
    }
    #expect(keyCount == 9001)
  }
}
