import MartletBase
import MartletProto
import MartletReplica

/// Sets, changes and removes tight limits on nested prefixes of the keys that other clients write, and on the leases of
/// their users.
final class LimitClient: SimulatedClient {
  private static let prefixes = ["", "key-", "key-1", "key-10", "key-2", "lock"]

  override var pauseMillisecondsMax: Int { 2000 }

  override func next(_ simulation: Simulation) -> ClientRequest {
    if simulation.originPlan?.hasUsers == true, simulation.random.oneIn(3) {
      var limit = Martletpb.Limit(subject: .role, name: OriginPlan.team.role)
      if simulation.random.oneIn(2) {
        limit = .init(subject: .user, name: OriginPlan.team.users[0])
      }
      limit.leases = Int64(simulation.random.below(4))
      return .proposal(.setLimit, Martletpb.SetLimitRequest(limit: limit).encoded(), nil)
    }
    let prefix = Self.prefixes[simulation.random.below(Self.prefixes.count)]
    var limit = Martletpb.Limit(name: Array(prefix.utf8))
    if !simulation.random.oneIn(3) {
      limit.bytes = simulation.random.oneIn(3) ? -1 : Int64(simulation.random.below(500))
      limit.keys = Int64(simulation.random.below(10)) - 1
    }
    return .proposal(.setLimit, Martletpb.SetLimitRequest(limit: limit).encoded(), nil)
  }
}
