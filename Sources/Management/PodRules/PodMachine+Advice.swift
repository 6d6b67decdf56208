// The status during an outage: first what could end it without a loss, then the values that recover, the best one first.
extension PodMachine {
  /// Nil until the outage has lasted for the quorum timeout.
  func outageStatus(_ seen: PodObservation, _ set: SetView, now: Duration) -> PodStatus? {
    guard let outage = set.record.outage, let leaderless, leaderless.code == outage.code,
      now - leaderless.since >= quorumTimeout * 3 / 4, waitingStatus(set) == nil
    else { return nil }
    let survivors: [Int] = survivors(of: outage, set)
    let advice: [String] = advice(seen, set, outage, survivorCount: survivors.count)
    var sentences: [String] = [
      survivors.isEmpty ? "No running pod has the cluster's data." : "There is no quorum."
    ]
    sentences += advice + [remedy(set, outage, survivor: survivors.first)]
    if !set.recovery.isEmpty {
      sentences.append("The current value of recover does not apply to this outage.")
    }
    return PodStatus(
      survivors.isEmpty && advice.isEmpty ? .volumesLost : .quorumLost,
      sentences.joined(separator: " ")
    )
  }

  /// The pod with the latest data first. One that has left the cluster may be arbitrarily old, and is omitted.
  private func survivors(of outage: SetRecord.Outage, _ set: SetView) -> [Int] {
    let ranked = (0..<set.replicas).compactMap {
      ordinal -> (ordinal: Int, rank: (UInt32, UInt64, UInt64))? in
      let volume: PodVolume? = set.record.volumes[ordinal]
      guard case .survivor(let term, let index)? = outage.responses[ordinal],
        volume?.hasLeft != true
      else { return nil }
      return (ordinal, (volume?.generation ?? 0, term, index))
    }
    return ranked.sorted { $0.rank > $1.rank }.map(\.ordinal)
  }

  private func advice(
    _ seen: PodObservation,
    _ set: SetView,
    _ outage: SetRecord.Outage,
    survivorCount: Int
  ) -> [String] {
    let holders: [Int] = set.record.volumes.filter { $0.value.hasData && !$0.value.hasLeft }.keys
      .sorted()
    let silent: [Int] = (0..<set.replicas).filter { outage.responses[$0] == nil }
    let unusable: [Int] = holders.filter { outage.responses[$0] == .unusable }
    let listed: Int? = seen.volume.hasLeft ? nil : seen.member.replica?.replicasNeeded
    let needed: Int = listed ?? ((set.needsClaims ? set.retainedClaims : holders).max() ?? 0) + 1
    var sentences: [String] = []
    if survivorCount * 2 > max(set.replicas, needed) {
      sentences.append(
        "Most pods have their data, so a recovery is probably unnecessary: check their network, DNS and CPU, "
          + "and revert a change of the peers' TLS or port."
      )
    }
    if !silent.isEmpty { sentences.append("Waiting for \(names(silent)).") }
    if !unusable.isEmpty {
      sentences.append("The data of \(names(unusable)) is unusable; see its log.")
    }
    if needed > set.replicas {
      sentences.append(
        "The volumes of higher pods may be needed: set replicaCount=\(needed) first."
      )
    }
    return sentences
  }

  private func remedy(_ set: SetView, _ outage: SetRecord.Outage, survivor: Int?) -> String {
    if let survivor {
      return "If the other members are lost permanently, set "
        + "recover=\(outage.request(.survivor, ordinal: survivor)) to continue with the data of "
        + "\(names([survivor])), which may lack the latest writes."
    }
    guard (0..<set.replicas).contains(where: { set.record.volumes[$0]?.hasData == false }) else {
      return "To restore a backup or to start without data, first give one pod an empty volume."
    }
    let restore = "recover=\(outage.request(.backup, ordinal: ordinal)) to restore the backup"
    let create = "recover=\(outage.request(.empty, ordinal: ordinal)) to start without data"
    return set.record.backup.isEmpty && set.record.founding?.source != .backup
      ? "If the data is lost permanently, set \(create), or \(restore) if there is one."
      : "If the data is lost permanently, set \(restore), or \(create)."
  }
}
