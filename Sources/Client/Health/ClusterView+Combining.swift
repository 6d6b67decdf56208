import MartletProto

extension ClusterView {
  /// Takes the best informed view, and adds what the other observers say about themselves. Nil without a view.
  init?(combining views: [ClusterView]) {
    guard let best = views.max(by: { $0.rank < $1.rank }) else { return nil }
    self = best
    for view in views where view.clusterID == clusterID && view.observerID != observerID {
      guard let own = view.observer, let index = members.firstIndex(where: { $0.id == own.id })
      else { continue }
      if members[index].report == nil { members[index].report = own.report }
      if members[index].version.isEmpty { members[index].version = own.version }
      if view.isQuorumConfirmed {
        if members[index].state == .down, members[index].failure.isEmpty {
          members[index].failure = "no connection"
        }
        members[index].state = .up
      } else if members[index].state == .down {
        members[index].state = .cutOff
      } else if members[index].state == .unknown {
        members[index].state = isQuorumConfirmed ? .cutOff : .up
      }
    }
    // Names such as m2 and m10 are in numerical order.
    members.sort { ($0.label.count, $0.label, $0.id) < ($1.label.count, $1.label, $1.id) }
  }

  private var rank: (Int, Int, Int, Int, UInt64) {
    (
      hasQuorum ? 1 : 0, server == .martlet ? 1 : 0, members.count { $0.state == .up },
      leaderID == observerID ? 1 : 0, observer?.report?.appliedIndex ?? 0
    )
  }
}
