/// What a pod tells its operator.
package struct PodStatus: Equatable, Sendable {
  /// The raw values are the reasons of the pod's condition.
  package enum Reason: String, Sendable {
    case serving = "Serving"
    case starting = "Starting"
    case waitingForPods = "WaitingForPods"
    case joining = "Joining"
    case recovering = "Recovering"
    case leaving = "Leaving"
    case quorumLost = "QuorumLost"
    case volumesLost = "VolumesLost"
    case foreignVolume = "ForeignVolume"
    case failed = "Failed"
  }

  package var reason: Reason
  package var message: String

  package init(_ reason: Reason, _ message: String) {
    self.reason = reason
    self.message = message
  }

  package var needsOperator: Bool {
    [.quorumLost, .volumesLost, .foreignVolume, .failed].contains(reason)
  }
}

extension PodMachine {
  /// The status after `step` has had the same observation.
  package func status(_ seen: PodObservation, now: Duration) -> PodStatus {
    guard let set = seen.set else { return Self.status(of: seen.member) }
    let (record, member) = (set.record, seen.member)
    if set.isLeaving(ordinal) {
      return PodStatus(
        .leaving,
        "The member stays until the remaining pods have a quorum without it."
      )
    }
    if record.isForeign(seen.volume) {
      return PodStatus(
        .foreignVolume,
        "The volume has the data of another cluster. Give the pod its own volume, or an empty one."
      )
    }
    let outage = outageStatus(seen, set, now: now)
    // The first attempts to join usually fail, because DNS does not have the pod yet.
    let isNewJoin =
      if case (.join, let since)? = started { now - since < quorumTimeout * 2 } else { false }
    if member.failure != nil, !member.isRemoved, !isNewJoin {
      var status = Self.status(of: member)
      // With data, the cause is usually a mistake in the values, which no recovery corrects.
      if let outage, !seen.volume.hasData { status.message += " " + outage.message }
      return status
    }
    if let outage { return outage }
    if member.isServing { return Self.status(of: member) }
    if let founder = record.founder.map({ names([$0]) }), let founding = record.founding {
      return switch founding.source {
      case .empty: PodStatus(.starting, "\(founder) is creating the cluster.")
      case .backup: PodStatus(.recovering, "\(founder) is restoring the backup.")
      case .survivor: PodStatus(.recovering, "\(founder) is recovering the cluster from its data.")
      }
    }
    if allowedStart(seen, record) == .existing { return Self.status(of: member) }
    return waitingStatus(set) ?? PodStatus(.joining, "The pod is joining the cluster.")
  }

  private static func status(of member: MemberState) -> PodStatus {
    if member.isServing { return PodStatus(.serving, "The member serves clients.") }
    if let failure = member.failure {
      return PodStatus(
        .failed,
        "The member cannot run: \(failure)\(failure.last == "." ? "" : ".")"
      )
    }
    guard let replica = member.replica else {
      return PodStatus(.starting, "The member is starting.")
    }
    return PodStatus(
      .starting,
      replica.hasLeader ? "The member is catching up." : "The member is waiting for a leader."
    )
  }

  /// Nil unless this may be a new installation, of which some pods have not run yet.
  private func waitingStatus(_ set: SetView) -> PodStatus? {
    let volumes = set.record.volumes
    let missing = (0..<set.replicas).filter { volumes[$0] == nil }
    guard set.record.isNew, !missing.isEmpty, volumes.values.allSatisfy(\.isUnused) else {
      return nil
    }
    return PodStatus(
      .waitingForPods,
      "A cluster is created only when all pods have reported empty volumes. Waiting for \(names(missing))."
    )
  }

  private func outageStatus(_ seen: PodObservation, _ set: SetView, now: Duration) -> PodStatus? {
    let record = set.record
    guard let outage = record.outage, let leaderless, leaderless.code == outage.code,
      now - leaderless.since >= quorumTimeout * 3 / 4, waitingStatus(set) == nil
    else { return nil }
    let pods = 0..<set.replicas
    let silent = pods.filter { outage.responses[$0] == nil }
    let unusable = pods.filter {
      outage.responses[$0] == .unusable && record.volumes[$0]?.hasData == true
    }
    let retained =
      set.needsClaims
      ? set.retainedClaims
      : Array(record.volumes.filter { $0.value.hasData && !$0.value.hasLeft }.keys)
    let needed = seen.member.replica?.replicasNeeded ?? (retained.max() ?? 0) + 1
    var hopes: [String] = []
    if !silent.isEmpty { hopes.append("Waiting for \(names(silent)).") }
    if !unusable.isEmpty {
      hopes.append("The data of \(names(unusable)) is unusable; see its log.")
    }
    if needed > set.replicas {
      hopes.append("The volumes of higher pods may be needed: set replicaCount=\(needed) first.")
    }
    if let survivor = bestSurvivor(among: pods, outage, record) {
      let remedy =
        "If the other members are lost permanently, set "
        + "recover=\(outage.request(.survivor, ordinal: survivor)) to continue with the data of "
        + "\(names([survivor])), which may lack the latest writes."
      return PodStatus(
        .quorumLost,
        (["There is no quorum."] + hopes + [remedy]).joined(separator: " ")
      )
    }
    let restore = "recover=\(outage.request(.backup, ordinal: ordinal)) to restore the backup"
    let create = "recover=\(outage.request(.empty, ordinal: ordinal)) to start without data"
    let remedy =
      unusable.count + silent.count == pods.count
      ? "To restore a backup or to start without data, first give one pod an empty volume."
      : record.backup.isEmpty
        ? "If the data is lost permanently, set \(create), or \(restore) if there is one."
        : "If the data is lost permanently, set \(restore), or \(create)."
    return PodStatus(
      hopes.isEmpty ? .volumesLost : .quorumLost,
      (["No running pod has the cluster's data."] + hopes + [remedy]).joined(separator: " ")
    )
  }

  private func bestSurvivor(
    among pods: Range<Int>,
    _ outage: SetRecord.Outage,
    _ record: SetRecord
  ) -> Int? {
    let survivors = pods.compactMap { ordinal -> (ordinal: Int, rank: (UInt32, UInt64, UInt64))? in
      guard case .survivor(let term, let index)? = outage.responses[ordinal] else { return nil }
      return (ordinal, (record.volumes[ordinal]?.generation ?? 0, term, index))
    }
    return survivors.max { $0.rank < $1.rank }?.ordinal
  }

  private func names(_ ordinals: [Int]) -> String {
    ordinals.map { "\(setName)-\($0)" }.joined(separator: ", ")
  }
}
