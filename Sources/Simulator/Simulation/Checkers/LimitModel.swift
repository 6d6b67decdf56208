import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
import MartletReplica

/// A simple model of the limits of prefixes and of leases: it makes the write on a copy, and counts everything before and after.
struct LimitModel {
  private(set) var table = LimitTable()
  private(set) var rejectionCount = 0
  private(set) var leaseRejectionCount = 0
  private(set) var compactionCount = 0
  var level = FeatureLevel.initial

  var prefixLimits: [Martletpb.Limit] { table.limits.filter { $0.subject == .prefix } }

  mutating func noteCompaction() { compactionCount += 1 }

  /// The owner of a lease that is granted to `user`. Throws if the user or its role has no lease left.
  mutating func admitLease(of user: [UInt8], in model: Model) throws(RequestError) -> UserKey {
    guard level >= .teams, !user.isEmpty else { return .none }
    for limit in table.limits where limit.leases > 0 {
      let users: [[UInt8]] = limit.subject == .role ? OriginPlan.team.users : [limit.name]
      let count: Int = model.leases.values.count { users.map(UserKey.init).contains($0.owner) }
      if users.contains(user), count >= limit.leases {
        leaseRejectionCount += 1
        throw .limitExceeded
      }
    }
    return UserKey(user)
  }

  mutating func apply(
    _ change: Martletpb.Limit,
    revision: Int64
  ) throws(RequestError) -> Martletpb.SetLimitResponse {
    if change.isOfLevel9, level < .teams { throw .featureLevelTooLow }
    let existed = table.limit(like: change) != nil
    return .init(header: .init(revision: revision), limit: table.set(change), existed: existed)
  }

  /// Applies `write` to the model, unless it takes a prefix beyond a limit.
  mutating func admit(
    to model: inout Model,
    _ write: (inout Model) throws(RequestError) -> [UInt8]
  ) throws(RequestError) -> [UInt8] {
    guard !table.limits.isEmpty else { return try write(&model) }
    var next = model
    let response = try write(&next)
    for (limit, (old, new)) in zip(prefixLimits, zip(uses(in: model), uses(in: next)))
    where (limit.bytes > 0 && new.bytes > max(old.bytes, Int(limit.bytes)))
      || (limit.keys > 0 && new.keys > max(old.keys, Int(limit.keys)))
    {
      rejectionCount += 1
      throw .limitExceeded
    }
    model = next
    return response
  }

  func uses(in model: Model) -> [PrefixAmount] {
    let all = model.pairs([0], [0], at: model.current)
    return prefixLimits.map { limit in
      let pairs = all.filter { $0.key.starts(with: limit.name) }
      let bytes = pairs.reduce(0) { $0 + $1.key.count + $1.value.count }
      return PrefixAmount(bytes: bytes, keys: pairs.count)
    }
  }
}

extension SimulatedMember {
  /// Compares the limits and their use with the model, if the member has applied all entries.
  func checkLimits() throws {
    let oracle = simulation.oracle
    guard machine.status.applied.rawValue == oracle.applied, !machine.isBroken else { return }
    let uses = store.prefixUses()
    guard uses.map(\.limit) == oracle.limits.prefixLimits,
      machine.tables.limits == oracle.limits.table,
      uses.map(\.used) == oracle.limits.uses(in: oracle.model)
    else { throw Violation(.equalState, "the limits of \(node.name) differ from the model") }
  }

  /// The oldest revision at which this member can read the range.
  func oldestRevision(of range: Etcdserverpb.RangeRequest) -> Int64 {
    store.rangeCompactions.all.filter {
      Model.range($0.key, $0.end, contains: range.key)
        || Model.range(range.key, range.rangeEnd, contains: $0.key)
    }
    .reduce(store.compactedRevision.rawValue) { max($0, $1.revision) }
  }
}
