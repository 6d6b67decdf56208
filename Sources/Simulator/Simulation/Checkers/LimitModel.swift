import MartletBase
import MartletMVCC
import MartletProto
import MartletReplica

/// A simple model of the limits of prefixes: it makes the write on a copy, and counts all keys before and after.
struct LimitModel {
  private(set) var table = LimitTable()
  private(set) var rejectionCount = 0

  mutating func apply(_ change: Martletpb.Limit, revision: Int64) -> Martletpb.SetLimitResponse {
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
    for (limit, (old, new)) in zip(table.limits, zip(uses(in: model), uses(in: next)))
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
    return table.limits.map { limit in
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
    guard uses.map(\.limit) == oracle.limits.table.limits,
      machine.tables.limits == oracle.limits.table,
      uses.map(\.used) == oracle.limits.uses(in: oracle.model)
    else { throw Violation(.equalState, "the limits of \(node.name) differ from the model") }
  }
}
