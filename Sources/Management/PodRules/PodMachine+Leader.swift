import MartletBase

// The leader makes the membership follow the pods and their volumes, one change at a time.
extension PodMachine {
  mutating func lead(_ cluster: Leadership, _ set: SetView, clusterID: ClusterID?) -> PodAction {
    var record = set.record
    record.clusterID = clusterID
    record.backup = cluster.backup
    record.founding = nil
    record.outage = nil
    for (ordinal, volume) in record.volumes {
      let isRemoved =
        !record.isForeign(volume) && cluster.removed.contains(volume.memberID ?? volume.id)
      if ordinal < set.replicas, isRemoved || record.isSuperseded(volume) {
        record.verdicts[ordinal] = .dismissed
      } else if !cluster.members.contains(where: { $0.id == volume.id && !$0.hasStarted }) {
        record.verdicts[ordinal] = nil
      }
    }
    if record != set.record { return .save(record) }
    for ordinal in 0..<set.replicas {
      if let action = admission(of: ordinal, cluster, record) { return action }
    }
    return departure(cluster, set) ?? .wait
  }

  private func admission(of ordinal: Int, _ cluster: Leadership, _ record: SetRecord) -> PodAction?
  {
    guard let volume = record.volumes[ordinal], volume.isUnused, record.verdicts[ordinal] == nil
    else { return nil }
    let current = cluster.members.first { $0.ordinal == ordinal }
    if let current, current.id != volume.id {
      // A connected member may be part of the quorum, as on a node that has only lost the control plane.
      return current.isConnected ? nil : .remove(current.id)
    }
    return current?.hasStarted == true ? nil : .admit(ordinal: ordinal, volume.id)
  }

  private func departure(_ cluster: Leadership, _ set: SetView) -> PodAction? {
    func isLeaving(_ member: Leadership.Member) -> Bool {
      member.ordinal.map(set.isLeaving) == true
    }
    let leaving = cluster.members.filter(isLeaving)
    if let learner = leaving.first(where: { !$0.isVoter }) { return .remove(learner.id) }
    let staying = cluster.members.filter { $0.isVoter && !isLeaving($0) }
    let connected = staying.filter(\.isConnected)
    guard connected.count * 2 > max(staying.count, set.replicas) else { return nil }
    if set.isLeaving(ordinal) {
      let successors: [MemberID] = connected.filter { $0.ordinal != nil }.map(\.id)
      return successors.isEmpty ? nil : .transferLeadership(toOneOf: successors)
    }
    // In this order, every membership on the way has a connected majority.
    return (leaving.first { !$0.isConnected } ?? leaving.first).map { .remove($0.id) }
  }
}
