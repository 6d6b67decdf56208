import MartletClient
import MartletProto

/// Finds how far back the history of listed keys reaches. That differs between keys, because a limited prefix is compacted separately.
struct HistoryBounds {
  private let connection: Connection
  /// The result for the previous keys, which usually holds for the next ones too.
  private var oldest: Int64 = 1

  init(_ connection: Connection) {
    self.connection = connection
  }

  /// The positions of one or more keys from `start` on that have the same oldest readable revision, and that revision. It has no
  /// meaning if none of them was ever changed.
  mutating func run(
    in page: KeyFigures,
    from start: Int
  ) async throws -> (keys: Range<Int>, oldest: Int64) {
    let rest: Range<Int> = start..<page.keyCount
    guard page.figures[rest].contains(where: { $0.version > 1 }) else { return (rest, oldest) }
    if try await haveOldest(rest, of: page) { return (rest, oldest) }
    oldest = try await connection.oldestRevision(reading: Array(page.names[page.range(start)]))
    var low: Int = start + 1
    var high: Int = rest.upperBound
    // The first guess is that no prefix is compacted separately.
    var middle: Int = high
    while low < high {
      if try await haveOldest(start..<middle, of: page) { low = middle } else { high = middle - 1 }
      middle = high - (high - low) / 2
    }
    return (start..<low, oldest)
  }

  /// A read fails if any of its keys is compacted, so it cannot show that all are. A prefix has no gaps, so its ends stand for the rest.
  private func haveOldest(_ keys: Range<Int>, of page: KeyFigures) async throws -> Bool {
    let first: [UInt8] = Array(page.names[page.range(keys.lowerBound)])
    let last: [UInt8] = Array(page.names[page.range(keys.upperBound - 1)])
    guard try await canRead(first, to: last + [0], at: oldest) else { return false }
    guard oldest > 1 else { return true }
    if try await canRead(first, at: oldest - 1) { return false }
    return try await !canRead(last, at: oldest - 1)
  }

  private func canRead(
    _ key: [UInt8],
    to end: [UInt8] = [],
    at revision: Int64
  ) async throws(ClientError) -> Bool {
    var request = Etcdserverpb.RangeRequest(key: key, rangeEnd: end, revision: revision)
    request.countOnly = true
    do throws(ClientError) {
      _ = try await connection.range(request)
      return true
    } catch {
      guard error.code == .compacted else { throw error }
      return false
    }
  }
}
