/// The rule by which the client library, martletctl and the gRPC proxy recover from a failed call. `StallPolicy` has the
/// rule for a member at which calls neither fail nor succeed.
package enum CallRecovery: Sendable {
  /// The member cannot serve: it is unreachable, silent or stopping, or has no leader. Or a proxy has cut the stream.
  case elsewhere
  /// The member could serve the same request now.
  case again
  /// The member's data is in doubt. A caller must learn that, but another member may serve.
  case laterElsewhere
  /// The cause may end, but not necessarily within a call's deadline.
  case later
  case never

  package enum Work: Sendable {
    /// A write that may have taken effect.
    case uncertainWrite
    /// Any other call.
    case call
    /// Work without a deadline, such as a watch, a cache or the wait for a lock.
    case continuous
  }

  package func repeats(_ work: Work) -> Bool {
    switch work {
    case .uncertainWrite: false
    case .call: self == .elsewhere || self == .again
    case .continuous: self != .never
    }
  }

  /// Whether other members are preferred until this one is known to serve again.
  package var avoidsMember: Bool { self == .elsewhere || self == .laterElsewhere }

  /// By the status code alone. For a stream that should have continued, OK is a failure too.
  package init(_ code: RPCCode) {
    self =
      switch code {
      case .unavailable, .deadlineExceeded: .elsewhere
      case .canceled, .ok: .again
      case .dataLoss: .laterElsewhere
      case .unknown, .internal, .aborted: .later
      case .invalidArgument, .notFound, .alreadyExists, .permissionDenied, .resourceExhausted,
        .failedPrecondition, .outOfRange, .unimplemented, .unauthenticated:
        .never
      }
  }
}
