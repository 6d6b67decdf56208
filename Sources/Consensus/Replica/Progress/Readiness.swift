/// Whether a member serves clients, or why not. Calls with `hasleader`, gRPC's health check, the HTTP probes and `status` all
/// rest on it. The raw values are part of a member's report.
package enum Readiness: String, Sendable {
  case ready = "ready"
  /// It has had no leader for so short a time that calls wait for the next one.
  case electing = "electing"
  case leaderless = "leaderless"
  /// It does not keep up with the others, and sends its clients to them; see `ProgressMonitor`.
  case lagging = "lagging"
  /// It has not caught up and opened its client port yet.
  case starting = "starting"
  case stopping = "stopping"
  /// Its data must not be read.
  case damaged = "damaged"

  package struct Facts: Sendable {
    package var isDamaged: Bool = false
    package var hasStarted: Bool = true
    package var isStopping: Bool = false
    /// True for a standby, which needs none.
    package var hasLeader: Bool = true
    package var isLeaderless: Bool = false
    package var isLagging: Bool = false

    package init() {}
  }

  package init(_ facts: Facts) {
    self =
      if facts.isDamaged {
        .damaged
      } else if facts.isStopping {
        .stopping
      } else if !facts.hasStarted {
        .starting
      } else if facts.isLagging {
        .lagging
      } else if facts.hasLeader {
        .ready
      } else {
        facts.isLeaderless ? .leaderless : .electing
      }
  }

  /// Whether clients should stay. An election must not make all members look broken at once.
  package var servesClients: Bool { self == .ready || self == .electing }
}
