// A cluster in which some members were switched to Martlet, and others not.
extension ClusterView {
  var switchProblem: Problem? {
    let left: [MemberHealth] = members.filter(\.runsEtcd)
    guard !left.isEmpty else { return nil }
    let names: String = Wording.list(left.map(\.label))
    return Problem(
      .memberRunsEtcd,
      hasQuorum ? .warning : .critical,
      "\(names) still \(left.count == 1 ? "runs" : "run") etcd",
      cause: "etcd and Martlet cannot be in one cluster",
      [
        .init(
          "Stop and disable etcd on \(names) at once, and start Martlet there with the same flags. No write is lost."
        )
      ]
    )
  }

  /// Whether etcd explains why the member is out of reach. etcd itself reaches no member that runs Martlet.
  func isSeparatedBySwitch(_ member: MemberHealth) -> Bool {
    member.runsEtcd || (server == .etcd && member.state == .cutOff && switchProblem != nil)
  }

  /// Adds what the other observers of this cluster show about who runs etcd.
  mutating func noteEtcd(in views: [ClusterView]) {
    let own: [ClusterView] = views.filter { $0.clusterID == clusterID }
    guard own.contains(where: { $0.server == .martlet }) else { return }
    let ids: [UInt64] = own.flatMap {
      $0.server == .etcd ? [$0.observerID] : $0.members.filter(\.runsEtcd).map(\.id)
    }
    for index in members.indices { members[index].runsEtcd = ids.contains(members[index].id) }
  }
}
