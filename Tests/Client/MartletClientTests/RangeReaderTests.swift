import MartletBase
import MartletClient
import MartletProto
import MartletTestSupport
import Synchronization
import Testing

/// A server without `RangeStream` that counts the rest of the range for each page, as etcd does.
private final class CountingServer: RangeSource {
  struct Work {
    var requests: Int = 0
    var countedKeys: Int = 0
    /// The size of all responses, including the rejected ones.
    var madeBytes: Int = 0
    var revisions: [Int64] = []
  }

  static let revision: Int64 = 7
  let keys: [[UInt8]]
  let work = Mutex(Work())
  let operationsMax: Int
  private let value: @Sendable (_ index: Int) -> [UInt8]

  init(
    _ keys: [[UInt8]],
    operationsMax: Int = 128,
    value: @escaping @Sendable (Int) -> [UInt8] = { _ in [1] }
  ) {
    self.keys = Set(keys).sorted { $0.lexicographicallyPrecedes($1) }
    self.operationsMax = operationsMax
    self.value = value
  }

  var streaming: KV? { nil }

  func page<Piece: RangePiece>(
    _ request: Etcdserverpb.RangeRequest,
    bytesMax: Int
  ) throws(ClientError) -> Piece {
    let range: Range<Int> = count(request)
    let matching = range.lazy.filter { $0 % 1000 >= request.minModRevision }
    let found: [Int] = Array(matching.prefix(Int(request.limit) + 1))
    var response = Etcdserverpb.RangeResponse(more: found.count > request.limit)
    response.header = .init(revision: Self.revision)
    response.count = Int64(range.count)
    response.kvs = found.prefix(Int(request.limit)).map { .init(key: keys[$0], value: value($0)) }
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
    let end: Int = request.rangeEnd == RangeEnd.none ? keys.count : position(of: request.rangeEnd)
    let range: Range<Int> = position(of: request.key)..<end
    work.withLock { work in
      work.countedKeys += range.count
      work.revisions.append(request.revision)
    }
    return range
  }

  func position(of key: [UInt8]) -> Int {
    var open: Range<Int> = keys.indices
    while !open.isEmpty {
      let middle: Int = open.lowerBound + open.count / 2
      open =
        keys[middle].lexicographicallyPrecedes(key)
        ? middle + 1..<open.upperBound : open.lowerBound..<middle
    }
    return open.lowerBound
  }
}

@Suite struct RangeReaderTests {
  enum Names: CaseIterable {
    case decimal, hashed, kubernetes, binary, highBytes, longPrefix

    func key(_ number: Int) -> [UInt8] {
      let hash = UInt32(truncatingIfNeeded: number &* 2_654_435_761)
      let bytes: [UInt8] = withUnsafeBytes(of: UInt32(number).bigEndian) { Array($0) }
      let kind: String = number % 9 == 0 ? "leases" : "pods"
      return switch self {
      case .decimal: Array("key-\(number)".utf8)
      case .hashed: Array(String(hash, radix: 16).utf8)
      case .kubernetes: Array("/registry/\(kind)/namespace-\(number / 70)/web-\(hash)".utf8)
      case .binary: [0] + bytes
      case .highBytes: [0xff, 0xff] + bytes.map { ~$0 }
      case .longPrefix: Array(repeating: 97, count: 150) + String(number).utf8
      }
    }
  }

  private typealias Reader = RangeReader<Etcdserverpb.RangeResponse>
  private static let all = Etcdserverpb.RangeRequest(key: [0], rangeEnd: RangeEnd.none)

  /// Checks that the pieces have all keys in order, and exact counts. Returns the size of the largest piece.
  @discardableResult
  private func readAll(_ server: CountingServer, pageKeysMax: Int64 = .max) async throws -> Int {
    var reader = Reader(server, Self.all)
    reader.pageKeysMax = pageKeysMax
    var rest: ArraySlice<[UInt8]> = server.keys[...]
    var largest: Int = 0
    while let piece = try await reader.next() {
      try #require(piece.count == rest.count)
      let isInOrder: Bool = piece.kvs.map(\.key).elementsEqual(rest.prefix(piece.keyCount))
      try #require(isInOrder)
      rest = rest.dropFirst(piece.keyCount)
      try #require(piece.more == !rest.isEmpty)
      largest = max(largest, piece.contentBytes)
    }
    #expect(rest.count == 0)
    return largest
  }

  /// Pages that reach to the end would count each key 150 times.
  @Test(.optimizedBuild, arguments: Names.allCases)
  func eachKeyIsCountedAFewTimes(names: Names) async throws {
    let server = CountingServer((0..<150_000).map(names.key))
    try await readAll(server, pageKeysMax: 500)
    let work: CountingServer.Work = server.work.withLock { $0 }
    #expect(work.countedKeys < 20 * server.keys.count)
    #expect(work.requests < 400)
    #expect(Set(work.revisions.dropFirst()) == [CountingServer.revision])
  }

  @Test(.optimizedBuild, arguments: [0, 16])
  func aServerMayAllowFewOperations(operationsMax: Int) async throws {
    let server = CountingServer((0..<60_000).map(Names.decimal.key), operationsMax: operationsMax)
    try await readAll(server, pageKeysMax: 500)
    #expect(server.work.withLock { $0.requests } < 170)
  }

  @Test(arguments: [5000, 700, 40])
  func piecesStaySmallWhenLargeValuesFollowSmallOnes(period: Int) async throws {
    let large = [UInt8](repeating: 1, count: 1 << 20)
    let largeCount: Int = period * 3 / 10
    let server = CountingServer((0..<13_000).map(Names.binary.key)) { index in
      index % (period + largeCount) < period ? [1] : large
    }
    #expect(try await readAll(server) <= PageSize.bytesMax)
    #expect(server.work.withLock { $0.madeBytes } < 6 * 3000 * large.count)
  }

  @Test func aValueAboveTheBoundIsReadAlone() async throws {
    let huge = [UInt8](repeating: 1, count: 3 * PageSize.bytesMax)
    let server = CountingServer((0..<300).map(Names.binary.key)) { $0 == 100 ? huge : [1] }
    #expect(try await readAll(server) == huge.count + 5)
    #expect(server.work.withLock { $0.requests } < 40)
  }

  @Test(.optimizedBuild) func theCountAfterASkipIsExact() async throws {
    let server = CountingServer((0..<100_000).map(Names.decimal.key))
    var reader = Reader(server, Self.all, skips: true)
    reader.pageKeysMax = 64
    var position: Int = 0
    while let piece = try await reader.next() {
      try #require(piece.count == server.keys.count - position)
      try #require(piece.keyCount == 0 || piece.kvs[0].key == server.keys[position])
      guard piece.keyCount > 0 else { continue }
      position = min(position + 777, server.keys.count)
      reader.skip(to: server.keys[position - 1] + [0])
    }
    #expect(position == server.keys.count)
    #expect(server.work.withLock { $0.countedKeys } < 20 * server.keys.count)
  }

  @Test(.optimizedBuild) func filtersAndALimitApplyToAllPieces() async throws {
    let server = CountingServer((0..<100_000).map(Names.decimal.key))
    var request: Etcdserverpb.RangeRequest = Self.all
    request.minModRevision = 900
    request.limit = 9001
    var reader = Reader(server, request)
    reader.pageKeysMax = 50
    var found: [[UInt8]] = []
    while let piece = try await reader.next() {
      found += piece.kvs.map(\.key)
      try #require(piece.more)
    }
    let expected = server.keys.indices.filter { $0 % 1000 >= 900 }.prefix(9001)
    let isEqual: Bool = found == expected.map { server.keys[$0] }
    #expect(isEqual)
    #expect(server.work.withLock { $0.countedKeys } < 20 * server.keys.count)
  }
}
