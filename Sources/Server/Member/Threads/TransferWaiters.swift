import Logging
import MartletBase
import MartletEvents
import MartletRaft
import MartletReplica
import MartletTelemetry
import MartletThreads

/// Logs the transfers of leadership, and tells the callers that wait for one its outcome. Used in the replica's turns only.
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
    for event: LeadershipEvent,
    patienceNanoseconds: UInt64,
    _ body: @escaping Body
  ) {
    guard machine.status.role == .leader else { return body(.notLeader) }
    guard let target = machine.reviewLeadership(event).transferee else { return body(.refused) }
    follow(target, patienceNanoseconds: patienceNanoseconds, body)
  }

  /// Logs a transfer for which no caller waits, and later its outcome.
  mutating func follow(_ decision: LeadershipDecision) {
    guard case .transfer(let target, let cause) = decision else { return }
    let fields: Logger.Metadata = ["remote-peer-id": "\(target)"]
    switch cause {
    case .priority: logger.info("a healthy member has a higher leader priority", metadata: fields)
    case .slowLinks:
      logger.warning(
        "this leader's links to the others are slow, and theirs are fast; transferring leadership",
        metadata: fields
      )
    // The other causes are logged where they are detected.
    default: break
    }
    follow(target, patienceNanoseconds: Self.loggingPatienceNanoseconds) { _ in }
  }

  private static let loggingPatienceNanoseconds: UInt64 = 5_000_000_000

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
