package import MartletBase
package import MartletRPC

/// The effect of a request on the cluster, which determines whether it may be retried.
enum RequestEffect {
  /// Changes nothing: may always be sent again.
  case read
  /// Idempotent: sending it twice has the same effect as sending it once, whatever other clients do
  /// in between.
  case repeatable
  /// Sent again only when it is certain that the first had no effect.
  case write
}

extension ClientError {
  /// The server's error in more detail than `code`; nil if no decision depends on it.
  package var kind: StatusKind? { StatusKind(message: message) }

  /// Why no connection could be opened; nil after any other failure.
  package var fault: ConnectionFault? { dialError.map { ConnectionFault($0) } }

  /// Nil if the status code says as much.
  private static func meaning(of kind: StatusKind?) -> (code: Code, outcome: Outcome)? {
    switch kind {
    case .emptyKey: (.emptyKey, .refused)
    case .keyNotFound: (.keyNotFound, .refused)
    case .valueProvided: (.valueProvided, .refused)
    case .leaseProvided: (.leaseProvided, .refused)
    case .tooManyOperations: (.tooManyOperations, .refused)
    case .duplicateKey: (.duplicateKey, .refused)
    case .invalidClientVersion: (.invalidClientVersion, .refused)
    case .invalidSortOption: (.invalidSortOption, .refused)
    case .compacted: (.compacted, .refused)
    case .futureRevision: (.futureRevision, .refused)
    case .noSpace: (.noSpace, .refused)
    case .leaseNotFound: (.leaseNotFound, .refused)
    case .leaseExists: (.leaseExists, .refused)
    case .leaseTTLTooLarge: (.leaseTTLTooLarge, .refused)
    case .watchCanceled: (.watchCanceled, .refused)
    case .memberExists: (.memberExists, .refused)
    case .peerURLExists: (.peerURLExists, .refused)
    case .notEnoughStartedMembers: (.notEnoughStartedMembers, .refused)
    case .invalidMemberURLs: (.invalidMemberURLs, .refused)
    case .memberNotFound: (.memberNotFound, .refused)
    case .memberIsNotLearner: (.memberIsNotLearner, .refused)
    case .learnerIsNotReady: (.learnerIsNotReady, .refused)
    case .tooManyLearners: (.tooManyLearners, .refused)
    case .clusterIDMismatch: (.clusterIDMismatch, .refused)
    case .requestTooLarge: (.requestTooLarge, .refused)
    case .tooManyRequests: (.tooManyRequests, .notDone)
    case .rootUserMissing: (.rootUserMissing, .refused)
    case .rootRoleMissing: (.rootRoleMissing, .refused)
    case .userExists: (.userExists, .refused)
    case .userNameEmpty: (.userNameEmpty, .refused)
    case .userNotFound: (.userNotFound, .refused)
    case .roleExists: (.roleExists, .refused)
    case .roleNotFound: (.roleNotFound, .refused)
    case .roleNameEmpty: (.roleNameEmpty, .refused)
    case .authenticationFailed, .loginWithoutPassword: (.authenticationFailed, .refused)
    case .permissionNotGiven: (.permissionNotGiven, .refused)
    case .permissionDenied: (.permissionDenied, .refused)
    case .roleNotGranted: (.roleNotGranted, .refused)
    case .permissionNotGranted: (.permissionNotGranted, .refused)
    case .authNotEnabled: (.authNotEnabled, .refused)
    case .invalidAuthToken: (.invalidAuthToken, .notDone)
    case .invalidAuthManagement: (.invalidAuthManagement, .refused)
    case .authRevisionIsOld: (.authRevisionIsOld, .notDone)
    case .noLeader: (.noLeader, .notDone)
    case .diskFull: (.unavailable, .notDone)
    case .notLeader: (.notLeader, .refused)
    case .leaderChanged: (.leaderChanged, .unknown)
    case .notCapable: (.notCapable, .refused)
    case .stopped: (.stopped, .unknown)
    case .timeout: (.timeout, .unknown)
    case .timeoutAfterLeaderFailure: (.timeoutAfterLeaderFailure, .unknown)
    case .timeoutAfterConnectionLoss: (.timeoutAfterConnectionLoss, .unknown)
    case .timeoutWaitingForApply: (.timeoutWaitingForApply, .unknown)
    case .unhealthy: (.unhealthy, .refused)
    case .corrupt: (.corrupt, .refused)
    case .notSupportedByLearner: (.notSupportedByLearner, .notDone)
    case .badLeaderTransferee: (.badLeaderTransferee, .refused)
    case .invalidDowngradeFormat: (.invalidDowngradeFormat, .refused)
    case .invalidDowngradeTarget: (.invalidDowngradeTarget, .refused)
    case .noClusterVersion: (.noClusterVersion, .refused)
    case .downgradeInProgress: (.downgradeInProgress, .refused)
    case .noDowngrade: (.noDowngrade, .refused)
    case .canceled: (.canceled, .unknown)
    case .deadlineExceeded: (.deadlineExceeded, .unknown)
    case .invalidSetting: (.invalidArgument, .refused)
    case .limitExceeded, .rateExceeded, .settingRefused: (.other, .refused)
    default: nil
    }
  }

  /// The error that a call at `endpoint` ended with.
  init(_ error: RPCError, _ effect: RequestEffect, endpoint: Endpoint?) {
    let (code, outcome) = Self.classify(error)
    let message = error.status.message.isEmpty ? error.status.code.name : error.status.message
    self.init(
      code,
      message,
      // A failed read has certainly had no effect.
      outcome: effect == .read && outcome == .unknown ? .notDone : outcome,
      grpcStatus: Int(error.code.rawValue),
      endpoint: endpoint?.name
    )
    dialError = error.dialError
  }

  /// Converts the reason for which a member has cancelled a watch. It sends none for a compaction.
  init(reason: String, endpoint: String?, compactRevision: Int64? = nil) {
    let (code, outcome) =
      Self.meaning(of: StatusKind(message: reason)) ?? (.watchCanceled, .refused)
    let fallback: String =
      compactRevision == nil
      ? "the server cancelled the watch" : StatusKind.compacted.text
    self.init(
      compactRevision == nil ? code : .compacted,
      reason.isEmpty ? fallback : reason,
      outcome: outcome,
      endpoint: endpoint,
      compactRevision: compactRevision
    )
  }

  private static func classify(_ error: RPCError) -> (Code, Outcome) {
    if let meaning = meaning(of: error.status.kind) { return meaning }
    guard error.mayHaveBeenProcessed, error.status != .notExecuted else {
      return switch error.code {
      case .canceled: (.canceled, .notDone)
      case .deadlineExceeded: (.deadlineExceeded, .notDone)
      default: (.unavailable, .notDone)
      }
    }
    return switch error.code {
    case .unavailable: (.unavailable, .unknown)
    case .deadlineExceeded: (.deadlineExceeded, .unknown)
    case .canceled: (.canceled, .unknown)
    case .invalidArgument, .notFound, .alreadyExists, .permissionDenied, .failedPrecondition,
      .outOfRange, .unimplemented, .unauthenticated:
      (.other, .refused)
    case .ok, .unknown, .resourceExhausted, .aborted, .internal, .dataLoss: (.other, .unknown)
    }
  }
}

extension ClientError {
  /// Whether the server does not know the method.
  package var isUnimplemented: Bool { grpcStatus == Int(RPCCode.unimplemented.rawValue) }
}
