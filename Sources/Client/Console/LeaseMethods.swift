import MartletBase
import MartletClient
import MartletJSON
import MartletKeyTools

/// The page's calls about leases, and about the locks and elections that are held by them.
enum LeaseMethods {
  static func all(_ store: ConsoleStore) -> [String: ConsoleMethod] {
    [
      "leases": .call { (_: NoFields) in try await leases(store.client) },
      "revoke": .call(changes: true) { (request: LeaseRequest) in
        guard let id = UInt64(request.lease, radix: 16) else {
          throw ConsoleFailure(400, "Invalid lease ID.")
        }
        try await store.client.leases.revoke(MartletClient.LeaseID(rawValue: Int64(bitPattern: id)))
        return .object([])
      },
    ]
  }

  private struct LeaseRequest: Decodable {
    var lease: String
  }

  /// The most leases that are looked at.
  private static let leasesMax = 2000
  /// The most keys of a lease that the page gets.
  private static let keysMax = 20

  private static func leases(_ client: Client) async throws -> JSONValue {
    let ids = try await retryingOverRate { () async throws(ClientError) in
      try await client.leases.list()
    }
    let found = try await Concurrency.map(Array(ids.prefix(leasesMax))) { id in
      try await status(of: id, client)
    }
    // The next to end first.
    let leases = found.compactMap { $0 }.sorted { ($0.timeLeft, $0.id) < ($1.timeLeft, $1.id) }
    let contenders = leases.flatMap { lease in
      lease.keys.compactMap { Contender(key: $0, lease: lease) }
    }
    let queues = try await queues(contenders, client)
    return .object([
      ("count", .integer(ids.count)), ("leases", .array(leases.map(json))),
      ("queues", .array(queues)),
    ])
  }

  /// Nil when the lease has ended. Without its keys when they may not all be read.
  private static func status(
    of id: MartletClient.LeaseID,
    _ client: Client
  ) async throws(ClientError) -> Leases.Status? {
    do throws(ClientError) {
      return try await client.leases.status(of: id, includesKeys: true)
    } catch {
      if error.isRateLimitExceeded { throw error }
      if error.code == .leaseNotFound { return nil }
    }
    return try? await retryingOverRate { () async throws(ClientError) in
      try await client.leases.status(of: id)
    }
  }

  private static func json(_ lease: Leases.Status) -> JSONValue {
    .object([
      ("id", .string(lease.id.description)),
      ("secondsLeft", .integer(lease.timeLeft.components.seconds)),
      ("ttl", .integer(lease.ttl.components.seconds)), ("keyCount", .integer(lease.keys.count)),
      ("keys", .array(lease.keys.prefix(keysMax).map { .bytes($0) })),
    ])
  }

  // MARK: Locks and elections

  /// A holder of or waiter for a lock, or a candidate in an election. etcd clients create a key for
  /// it: the name, a slash and their lease ID. The oldest key of a name holds the lock, or leads.
  struct Contender {
    let name: [UInt8]
    let key: [UInt8]
    let lease: Leases.Status

    init?(key: [UInt8], lease: Leases.Status) {
      let ending = Array("/\(lease.id)".utf8)
      guard key.count > ending.count, key.suffix(ending.count) == ending[...] else { return nil }
      name = Array(key.dropLast(ending.count))
      self.key = key
      self.lease = lease
    }
  }

  private static func queues(
    _ contenders: [Contender],
    _ client: Client
  ) async throws -> [JSONValue] {
    let pairs = try await Concurrency.map(contenders) { contender -> (Contender, KeyValue?) in
      do throws(ClientError) {
        return (contender, try await client.kv.get(contender.key))
      } catch {
        if error.isRateLimitExceeded { throw error }
        return (contender, nil)
      }
    }
    let queues = Dictionary(grouping: pairs.filter { $0.1 != nil }) { $0.0.name }
    return queues.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { name, members in
      let order = members.sorted { ($0.1?.createRevision ?? 0) < ($1.1?.createRevision ?? 0) }
      return .object([
        ("name", .bytes(name)),
        // Those who take part in an election say who they are; the keys of a lock are empty.
        ("isElection", .bool(order.contains { $0.1?.value.isEmpty == false })),
        (
          "contenders",
          .array(
            order.map { contender, keyValue in
              .object([
                ("key", .bytes(contender.key)), ("lease", .string(contender.lease.id.description)),
                ("secondsLeft", .integer(contender.lease.timeLeft.components.seconds)),
                ("value", .bytes(Array((keyValue?.value ?? []).prefix(200)))),
              ])
            }
          )
        ),
      ])
    }
  }
}
