import MartletBase
package import MartletClient
import MartletRPC

/// Looks up the TTLs of leases, many at once. It remembers the recent ones, because keys often share a lease.
package struct LeaseLookup {
  private let connection: Connection
  /// Nil for a lease that has ended.
  private var known: [Int64: Leases.Status?] = [:]

  private static let knownMax: Int = 20_000

  package init(_ connection: Connection) {
    self.connection = connection
  }

  /// The states of the leases, without 0 and those that have expired or were revoked.
  package mutating func statuses(
    of leases: some Sequence<Int64>
  ) async throws(ClientError) -> [Int64: Leases.Status] {
    if known.count > Self.knownMax { known = [:] }
    let wanted: Set<Int64> = Set(leases).subtracting([0])
    let unknown: [Int64] = wanted.filter { known[$0] == nil }.sorted()
    let found: [Leases.Status?] = try await Concurrency.map(unknown) {
      [connection] lease async throws(ClientError) in
      try await Self.status(of: lease, connection)
    }
    for (lease, status) in zip(unknown, found) { known[lease] = .some(status) }
    var statuses: [Int64: Leases.Status] = [:]
    for lease in wanted { statuses[lease] = known[lease].flatMap { $0 } }
    return statuses
  }

  private static func status(
    of lease: Int64,
    _ connection: Connection
  ) async throws(ClientError) -> Leases.Status? {
    do throws(ClientError) {
      return try await connection.client.leases.status(of: .init(rawValue: lease))
    } catch {
      if let standbyReads = connection.standbyReads, error.kind == .leaseAtStandby {
        standbyReads.noteRead(at: error.endpoint)
      } else if error.code != .leaseNotFound {
        throw error
      }
      return nil
    }
  }
}

extension Connection {
  /// The leases that have expired or were revoked.
  func endedLeases(among leases: Set<Int64>) async throws(ClientError) -> Set<Int64> {
    var lookup = LeaseLookup(self)
    return leases.subtracting(try await lookup.statuses(of: leases).keys).subtracting([0])
  }
}

extension [UInt8] {
  /// Whether this key belongs to a lock or an election. etcd and its clients name such a key after its lease.
  func isContender(with lease: Int64) -> Bool {
    let name: ArraySlice<UInt8> = split(separator: UInt8(ascii: "/")).last ?? []
    return lease != 0 && Int64(String(decoding: name, as: UTF8.self), radix: 16) == lease
  }
}
