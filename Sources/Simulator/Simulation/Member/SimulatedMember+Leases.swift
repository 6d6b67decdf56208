import MartletBase
import MartletLease
import MartletProto
import MartletReplica

extension SimulatedMember {
  var leaderLeases: LeaderLeases { LeaderLeases(SimulatedHost(member: self), machine.leases) }

  /// Breaks `.expiryUnconfirmed`: revokes the leases that have ended by this leader's clock, although their expiry is on hold.
  func expireUnconfirmed() {
    let leases = machine.leases
    guard machine.isEstablishedLeader, leases.isPrimary, machine.now > 1_000_000_000 else { return }
    // The remaining time is rounded down.
    let ended = simulation.oracle.model.leases.keys.sorted().filter {
      leases.times(of: LeaseID($0), now: machine.now - 1_000_000_000)?.remainingSeconds == 0
    }
    guard !ended.isEmpty else { return }
    let all = leases.takeExpired(now: .max, leasesMax: .max, keysMax: .max)
    leases.requeue(all.filter { !ended.contains($0.rawValue) })
    var request = Etcdserverpb.LeaseMaintenanceRequest()
    (request.expired, request.appliedIndex) = (ended, machine.status.applied.rawValue)
    var batch = ProposalBatch(epoch: epoch, capacity: 64)
    request.encoded().withUnsafeBytes {
      batch.append(.leaseMaintenance, handle: .none, request: $0)
    }
    machine.receive(proposals: batch.take(), isUrgent: true)
  }
}
