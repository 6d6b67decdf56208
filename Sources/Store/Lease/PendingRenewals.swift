package import MartletBase

/// The renewals of one keep-alive stream that have no response yet, in the order in which they
/// came. The responses are sent in the same order, whatever each had to wait for, because clients
/// match them by it.
package struct PendingRenewals {
  /// Identifies a renewal within its stream.
  package struct Ticket: Sendable {
    package let lease: LeaseID
    fileprivate let number: Int
  }

  /// What the owner must do after an attempt to renew.
  package enum Step {
    /// Send these responses, which may be none.
    case respond([(lease: LeaseID, seconds: Int64)])
    /// Propose a checkpoint that removes the lease's remaining time from the log, and call `checkpointApplied` afterwards. As long
    /// as the log says that less is left, the client must not be promised the full time.
    case proposeCheckpoint
    /// End the stream, because there is no leader.
    case fail
  }

  /// How many renewals may wait at a time. A stream that asks for more is ended.
  static let countMax = 1000

  private struct Renewal {
    var lease: LeaseID
    /// The response: the remaining time of the lease in seconds. Nil while that is not known.
    var seconds: Int64?
  }

  private var renewals: [Renewal] = []
  /// The number of the first element of `renewals`. They are numbered in the order in which they come.
  private var firstNumber = 0
  /// The renewals that wait for a checkpoint in the log, in the order of their proposals.
  private var checkpoints: [Ticket] = []
  /// Whether the client has half-closed the stream.
  package var isEnded = false

  package init() {}

  package var isEmpty: Bool { renewals.isEmpty }
  package var awaitsCheckpoint: Bool { !checkpoints.isEmpty }

  /// Adds a renewal, which the owner must then attempt; nil when too many wait.
  package mutating func append(_ lease: LeaseID) -> Ticket? {
    guard renewals.count < Self.countMax else { return nil }
    renewals.append(Renewal(lease: lease, seconds: nil))
    return Ticket(lease: lease, number: firstNumber + renewals.count - 1)
  }

  /// Takes the outcome of an attempt.
  package mutating func take(_ outcome: LeaseRenewal, for ticket: Ticket) -> Step {
    defer { assert(findFault() == nil, findFault() ?? "") }
    switch outcome {
    case .renewed(let seconds): return settle(ticket, seconds: seconds)
    case .unknown: return settle(ticket, seconds: 0)
    case .notPrimary: return .fail
    case .needsCheckpoint:
      checkpoints.append(ticket)
      return .proposeCheckpoint
    }
  }

  /// Returns the renewal to attempt again. If another checkpoint has set a remaining time since, it will need one more.
  package mutating func checkpointApplied() -> Ticket? {
    checkpoints.isEmpty ? nil : checkpoints.removeFirst()
  }

  /// Describes a broken invariant; nil if there is none.
  package func findFault() -> String? {
    if renewals.first?.seconds != nil { return "the oldest renewal's response is withheld" }
    let isAwaited: Bool = checkpoints.allSatisfy {
      renewals.indices.contains($0.number - firstNumber)
    }
    return isAwaited ? nil : "a renewal has had its response before its checkpoint"
  }

  private mutating func settle(_ ticket: Ticket, seconds: Int64) -> Step {
    let index = ticket.number - firstNumber
    guard renewals.indices.contains(index) else { return .respond([]) }
    renewals[index].seconds = seconds
    let ready = renewals.prefix { $0.seconds != nil }.map { ($0.lease, $0.seconds ?? 0) }
    renewals.removeFirst(ready.count)
    firstNumber += ready.count
    return .respond(ready)
  }
}
