package import MartletRPC

extension ClientError {
  /// The case of the common rule. etcd's errors say more than their status codes.
  package var recovery: CallRecovery {
    switch code {
    case .unavailable, .noLeader, .stopped, .timeout, .timeoutAfterLeaderFailure,
      .timeoutAfterConnectionLoss, .deadlineExceeded, .notSupportedByLearner:
      .elsewhere
    case .tooManyRequests, .leaderChanged, .timeoutWaitingForApply, .canceled: .again
    case .corrupt: .laterElsewhere
    case .notLeader, .invalidAuthToken, .authRevisionIsOld, .leaseLost, .conflict: .later
    case .other where outcome == .refused: isRateLimitExceeded ? .later : .never
    // A response above `responseBytesMax` stays too large.
    case .other: kind == .messageTooLarge ? .never : .later
    default: .never
    }
  }

  /// Whether work without a deadline, such as a cache or a wait for a lock, tries again after this error.
  package var isTransient: Bool { recovery.repeats(.continuous) }
}
