import MartletBase
import MartletProto
import MartletRPC
import MartletReplica
import MartletServer
import MartletTestSupport
import Testing

@Suite(.realTime, .tags(.timers))
struct MassExpiryTests {
  /// Twenty batches of revocations.
  private static let leaseCount = 10_000

  /// With one batch per tick, these leases would take 200 s to expire.
  @Test("a batch of revocations follows the previous one without waiting for a tick")
  func expiryDoesNotWaitForTicks() async throws {
    try await withMember { configuration in
      configuration.heartbeatInterval = .seconds(10)
      configuration.electionTimeout = .seconds(50)
    } _: { member in
      let local = try #require(member.member.local)
      // The Lease service would raise the TTL to more than the election timeout.
      var batch = ProposalBatch(epoch: 0)
      for id in 1...Self.leaseCount {
        Etcdserverpb.LeaseGrantRequest(ttl: 1, id: Int64(id)).encoded().withUnsafeBytes {
          batch.append(.leaseGrant, handle: .none, request: $0)
        }
      }
      local.replica.post(.ownProposals(batch.take()))
      // The response to this put follows the grants.
      _ = try await member.kv.put(.init("a", "1"))
      let leases = LeaseClient(member.client)
      func remaining() async throws -> Int { try await leases.leaseLeases(.init()).leases.count }
      // Any turn starts the expiry once it is due.
      _ = try await eventually(within: 60, "the first expiry") { () -> Bool? in
        _ = try await member.kv.put(.init("a", "2"))
        return try await remaining() < Self.leaseCount ? true : nil
      }
      _ = try await eventually(within: 60, "the last expiry") { () -> Bool? in
        try await remaining() == 0 ? true : nil
      }
    }
  }
}
