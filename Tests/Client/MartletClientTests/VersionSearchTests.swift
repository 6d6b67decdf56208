import MartletBase
import MartletClient
import MartletProto
import Testing

struct VersionSearchTests {
  private typealias Search = VersionSearch<Int64>

  /// The revisions of a key's puts, in ascending order, and the store's oldest readable revision.
  private struct History {
    var puts: [Int64]
    var oldest: Int64 = 0

    func read(at revision: Int64) -> Search.Reading {
      guard revision >= oldest else { return .compacted }
      guard let index = puts.lastIndex(where: { $0 <= revision }) else { return .absent }
      let pair = Mvccpb.KeyValue(
        createRevision: puts[0],
        modRevision: puts[index],
        version: Int64(index + 1)
      )
      return .found(Search.Version(pair, keeping: puts[index]))
    }

    /// The result of reading one version after the other.
    func expected(limit: Int) -> (versions: [Int64], end: KeyChanges.End) {
      var versions: [Int64] = []
      for put in puts.reversed() {
        versions.append(put)
        if put == puts[0] { break }
        if versions.count == limit { return (versions, .limit) }
        if put - 1 < oldest { return (versions, .compaction) }
      }
      return (versions, .creation)
    }

    func search(limit: Int) throws -> (search: Search, rounds: Int, reads: Int) {
      guard case .found(let newest) = read(at: .max) else { throw CancellationError() }
      var search = Search(from: newest, limit: limit)
      var rounds: Int = 1
      var reads: Int = 1
      while case let revisions = search.nextRevisions(), !revisions.isEmpty {
        for revision in revisions { search.add(read(at: revision), at: revision) }
        rounds += 1
        reads += revisions.count
      }
      return (search, rounds, reads)
    }
  }

  private static func puts(count: Int, distance: (Int) -> Int64) -> [Int64] {
    var revision: Int64 = 1
    return (0..<count).map { number in
      revision += distance(number)
      return revision
    }
  }

  @Test func itFindsWhatSingleReadsFindInNoMoreRoundTrips() throws {
    var random = SeededGenerator(seed: 1)
    for _ in 0..<300 {
      let spread: Int = .random(in: 0...20, using: &random)
      let puts: [Int64] = Self.puts(count: .random(in: 1...200, using: &random)) { _ in
        1 << Int.random(in: 0...spread, using: &random)
      }
      let oldest: Int64 = .random(in: 0...puts[puts.count - 1], using: &random)
      let history = History(puts: puts, oldest: Bool.random(using: &random) ? oldest : 0)
      let limit: Int = .random(in: 1...100, using: &random)
      let (search, rounds, reads) = try history.search(limit: limit)
      let expected = history.expected(limit: limit)
      #expect(search.result.versions == expected.versions)
      #expect(search.result.end == expected.end)
      #expect(rounds <= expected.versions.count + 1)
      #expect(reads <= expected.versions.count + 1 + limit / 2)
    }
  }

  @Test(arguments: [(1, 1), (1000, 1000), (1_000_000, 3), (1, 5000)] as [(Int64, Int64)])
  func aHundredVersionsTakeFewRoundTrips(oldDistance: Int64, recentDistance: Int64) throws {
    let puts: [Int64] = Self.puts(count: 1000) { $0 < 880 ? oldDistance : recentDistance }
    let (search, rounds, reads) = try History(puts: puts).search(limit: 100)
    #expect(search.result.versions == Array(puts.suffix(100).reversed()))
    #expect(rounds <= 20 && reads <= 134)
  }
}
