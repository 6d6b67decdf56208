import Logging
import MartletBase
import MartletEvents
import MartletRaft
import MartletReplica
import MartletTelemetry
import MartletThreads

/// Callers that wait for a transfer of leadership. Used in the replica's turns only.
struct TransferWaiters {
  typealias Body = @Sendable (LeadershipTransfer.Outcome) -> Void

  private struct Waiter {
    var transfer: LeadershipTransfer
    let start: MonotonicTime
    let body: Body
  }

  let memberID: MemberID
  let logger: Logger
  private var waiters: [Waiter] = []

  init(memberID: MemberID, logger: Logger) {
    self.memberID = memberID
    self.logger = logger
  }

  mutating func begin(
    _ machine: ReplicaMachine,
    to target: MemberID?,
    patienceNanoseconds: UInt64,
    _ body: @escaping Body
  ) {
    guard machine.status.role == .leader else { return body(.notLeader) }
    guard let target = machine.transferLeadership(to: target) else { return body(.failed) }
    follow(target, patienceNanoseconds: patienceNanoseconds, body)
  }

  /// Logs a transfer that the replica has begun because of priorities, and later its outcome.
  mutating func followPreferred(_ machine: ReplicaMachine) {
    guard let target = machine.takePreferredTransferee() else { return }
    logger.info(
      "a healthy member has a higher leader priority",
      metadata: ["remote-peer-id": "\(target)"]
    )
    follow(target, patienceNanoseconds: Self.preferredPatienceNanoseconds) { _ in }
  }

  /// The same for a transfer because of this member's slow links.
  mutating func followNearer(_ target: MemberID) {
    logger.warning(
      "this leader's links to the others are slow, and theirs are fast; transferring leadership",
      metadata: ["remote-peer-id": "\(target)"]
    )
    follow(target, patienceNanoseconds: Self.preferredPatienceNanoseconds) { _ in }
  }

  private static let preferredPatienceNanoseconds: UInt64 = 5_000_000_000

  private mutating func follow(
    _ target: MemberID,
    patienceNanoseconds: UInt64,
    _ body: @escaping Body
  ) {
    logger.log(
      .transferBegins,
      ["local-member-id": "\(memberID)", "transferee-member-id": "\(target)"]
    )
    let transfer = LeadershipTransfer(to: target, patienceNanoseconds: patienceNanoseconds)
    waiters.append(Waiter(transfer: transfer, start: MonotonicTime.now, body: body))
  }

  /// Calls those back whose transfer is over. To be called after each turn.
  mutating func notifyFinished(_ machine: ReplicaMachine) {
    guard !waiters.isEmpty else { return }
    var left: [Waiter] = []
    for var waiter in waiters {
      if let outcome = waiter.transfer.outcome(machine) {
        logger.log(
          outcome == .done ? .transferred : .transferFailed,
          [
            "old-leader-member-id": "\(memberID)",
            "new-leader-member-id": "\(machine.status.leader)",
            "took": .took(since: waiter.start),
          ]
        )
        waiter.body(outcome)
      } else {
        left.append(waiter)
      }
    }
    waiters = left
  }

  /// Tells all that wait that their transfer has failed, because the member stops.
  mutating func endAll() {
    for waiter in waiters { waiter.body(.failed) }
    waiters = []
  }
}
