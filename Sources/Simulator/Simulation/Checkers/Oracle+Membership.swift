import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica

// The membership according to the applied entries.
extension Oracle {
  /// A membership, and the index of the entry from which it is in force.
  struct KnownMembership {
    var index: UInt64
    var model: MembershipModel
  }

  /// The newest membership.
  var membership: MembershipModel { memberships[memberships.count - 1].model }

  /// The position in `memberships` of the membership after the entry at `index` was applied.
  func place(at index: UInt64) -> Int {
    memberships.lastIndex { $0.index <= index } ?? 0
  }

  /// The sets of voters of which a majority may have committed the entry at `index`. A member follows a
  /// change of voters once it has applied the change, so the voters before the last change count as well, and
  /// so do all later ones.
  func votersCommitting(_ index: UInt64) -> [[MemberID]] {
    let voters = memberships.map(\.model.voters)
    let place = place(at: index)
    let before = voters[...place].lastIndex { $0 != voters[place] } ?? place
    return voters[before...].reduce(into: []) { distinct, next in
      if distinct.last != next { distinct.append(next) }
    }
  }

  private func note(_ model: MembershipModel, at index: UInt64) throws(Violation) {
    guard model != membership else { return }
    let known = Set(model.members.map(\.id))
    guard known.isDisjoint(with: membership.removed), known.isDisjoint(with: model.removed) else {
      throw Violation(.membership, "a removed member is back at \(index)")
    }
    memberships.append(KnownMembership(index: index, model: model))
  }

  func apply(
    _ attributes: Membershippb.ClusterMemberAttrSetRequest,
    at index: UInt64
  ) throws(Violation) {
    var model = membership
    model.publish(
      MemberID(attributes.memberID),
      name: attributes.memberAttributes?.name ?? "",
      clientURLs: attributes.memberAttributes?.clientURLs ?? []
    )
    try note(model, at: index)
  }

  func apply(_ change: ConfChange, at index: UInt64) throws(Violation) {
    guard let asked = change.context.withUnsafeBytes({ MembershipChange($0) }) else {
      throw Violation(.membership, "no client requested the change at \(index)")
    }
    if asked.kind == .promote, membership[asked.memberID]?.isReadReplica == true {
      throw Violation(.membership, "a read replica is promoted at \(index)")
    }
    var model = membership
    let failure = model.apply(asked)
    try note(model, at: index)
    let request = try? Etcdserverpb.InternalRaftRequest(decoding: change.context.array)
    // A promotion that a leader makes by itself belongs to no call.
    guard let handle = request?.id, handle != 0 else { return }
    try noteOutcome(
      of: RequestHandle(rawValue: handle),
      failure.map { .failure($0) } ?? model.list,
      at: index
    )
  }

  /// Checks the hash of a member's whole state at an applied index. The first member of a variant to reach an index
  /// determines what the hash must be.
  func check(_ hash: StateHash, of node: SimulatedNode) throws(Violation) {
    let index = hash.index.rawValue
    let known = fullHashes[node.variant.ofEntries, default: [:]].updateValue(
      hash.hash,
      forKey: index
    )
    guard known ?? hash.hash == hash.hash else {
      throw Violation(.equalState, "\(node.name)'s hash at \(index) differs from other members")
    }
  }
}
