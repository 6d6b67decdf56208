import MartletBase

/// Decides when to leave a member that is silent or has no leader, while its connection stays open. It has no I/O: its
/// owner makes the health checks.
///
/// A member is left only for one that has passed a check, between two of its own that have failed. Otherwise the cause may be
/// an election, this machine or its network, and leaving would only make the outcome of writes unknown.
package struct StallPolicy: Sendable {
  package enum Step: Hashable, Sendable {
    /// The member serves.
    case stay
    /// Check other members: on the connections that exist, and with a `dialTimeout` on a new one to the next address.
    case compare(dialTimeout: Duration?)
    /// End the calls at this member, and use the one that has passed.
    case leave
  }

  /// The pause between checks, and the timeout of each.
  package let interval: Duration
  private var backoff: Backoff
  /// Nil while the member serves.
  private var nextDial: ContinuousClock.Instant?
  private var hasAlternative = false
  private var dials: Int = 0

  /// This many dials ignore the backoff, because a load balancer may choose the same member again each time.
  private static let promptDials: Int = 8

  package static let status: RPCStatus = .unavailable(
    "the member does not respond or has no leader"
  )

  package init(interval: Duration) {
    self.interval = interval
    backoff = Backoff(min: interval / 2, max: interval * 16)
  }

  package var isStalled: Bool { nextDial != nil }

  /// Takes the result of a check of the member in use.
  package mutating func checked(isStalled: Bool, at now: ContinuousClock.Instant) -> Step {
    guard isStalled, !hasAlternative else {
      self = StallPolicy(interval: interval)
      return isStalled ? .leave : .stay
    }
    guard let due = nextDial else {
      // Most elections end before that, and then cause no handshake.
      nextDial = now + backoff.next() * 3
      return .compare(dialTimeout: nil)
    }
    guard now >= due || (1..<Self.promptDials).contains(dials) else {
      return .compare(dialTimeout: nil)
    }
    dials += 1
    guard now >= due else { return .compare(dialTimeout: interval * 2) }
    let pause: Duration = backoff.next()
    nextDial = now + pause
    return .compare(dialTimeout: max(pause, interval * 2))
  }

  /// Another member has passed its check.
  package mutating func foundAlternative() {
    hasAlternative = true
  }
}

extension CallOptions {
  /// The metadata with which a member that has no leader rejects a call, and ends a stream.
  package static let requiresLeader: (name: String, value: String) = ("hasleader", "true")
}
