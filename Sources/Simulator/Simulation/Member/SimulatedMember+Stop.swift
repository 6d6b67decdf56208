import MartletArchiver
import MartletBase
import MartletRaft
import MartletReplica

// A graceful stop, in the steps of `RunningMember.stop`. The member keeps serving during all of them.
extension SimulatedMember {
  func stopGracefully(restartAfter pause: UInt64) {
    guard !isStopping else { return }
    isStopping = true
    simulation.count(.gracefulStops)
    guard let archiver else { return handOver(restartAfter: pause) }
    archiver.run {
      $0.prepareHandover()
    } then: {
      $0.handOver(restartAfter: pause)
    }
  }

  private func handOver(restartAfter pause: UInt64) {
    let checkpoints = machine.checkpointAllLeases() ?? .zero
    simulation.note("stops gracefully", node, checkpoints.rawValue)
    wait(atMost: 2_000_000_000) {
      $0.role != .leader || $0.applied >= checkpoints
    } then: {
      $0.transferLeadership(restartAfter: pause)
    }
  }

  private func transferLeadership(restartAfter pause: UInt64) {
    guard review(.stopping(isDamaged: false)) != .stay else { return drain(restartAfter: pause) }
    wait(atMost: Self.electionNanoseconds) {
      $0.role != .leader
    } then: {
      $0.transferLeadership(restartAfter: pause)
    }
  }

  private func drain(restartAfter pause: UInt64) {
    // A slow client keeps a former leader's archiver running beside its successor's.
    let millisecondsMax: Int = archiver != nil && simulation.random.oneIn(2) ? 5000 : 50
    later(UInt64(1 + simulation.random.below(millisecondsMax)) * 1_000_000) { member in
      guard let archiver = member.archiver else { return member.flushAndExit(restartAfter: pause) }
      archiver.run {
        $0.finish()
      } then: {
        $0.flushAndExit(restartAfter: pause)
      }
    }
  }

  private func flushAndExit(restartAfter pause: UInt64) {
    let isOnlyVoter = machine.confState.voters == [node.id]
    let last = machine.lastPosition.index
    let start = simulation.now
    driver.finish { [unowned self] result in
      if case .success = result, isOnlyVoter { checkApplied(through: last, since: start) }
      later(0) { $0.simulation.stop($0.node, isPowerLost: false, restartAfter: pause) }
    }
  }

  /// Checks that the only voter stops with its whole log applied, unless its disk has failed or exhausted its patience.
  private func checkApplied(through last: LogIndex, since start: UInt64) {
    attempt {
      guard machine.status.applied < last, !node.hasDiskFault,
        simulation.now < start + Self.proposalNanoseconds - Self.electionNanoseconds
      else { return }
      throw Violation(.replay, "\(node.name) stops before it has applied entry \(last)")
    }
  }

  private func wait(
    atMost nanoseconds: UInt64,
    until isReached: @escaping (ReplicaStatus) -> Bool,
    then body: @escaping (SimulatedMember) -> Void
  ) {
    let step: UInt64 = 10_000_000
    later(step) { member in
      guard nanoseconds > step, !isReached(member.machine.status) else { return body(member) }
      member.wait(atMost: nanoseconds - step, until: isReached, then: body)
    }
  }

}
