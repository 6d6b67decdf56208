package import MartletRPC
package import MartletReplica

extension RPCStatus {
  /// The status and text that clients of etcd know an error by. Both are part of the wire contract.
  package init(_ error: RequestError) {
    self = error.status
  }

  /// The status and text that clients of etcd know an error by, followed by a colon and the details if there are any.
  package init(_ error: RequestError, details: String?) {
    let code = error.status.code
    let text = error.status.message
    self.init(code, details.map { "\(text): \($0)" } ?? text)
  }
}

extension RequestError {
  fileprivate var status: RPCStatus {
    switch self {
    case .keyNotProvided: RPCStatus(.invalidArgument, .emptyKey)
    case .keyNotFound: RPCStatus(.invalidArgument, .keyNotFound)
    case .valueProvided: RPCStatus(.invalidArgument, .valueProvided)
    case .leaseProvided: RPCStatus(.invalidArgument, .leaseProvided)
    case .tooManyOperations: RPCStatus(.invalidArgument, .tooManyOperations)
    case .duplicateKey: RPCStatus(.invalidArgument, .duplicateKey)
    case .invalidCompare:
      RPCStatus(.invalidArgument, "etcdserver: invalid result or target of a compare")
    case .invalidSortOption: RPCStatus(.invalidArgument, .invalidSortOption)
    case .compacted: RPCStatus(.outOfRange, .compacted)
    case .futureRevision: RPCStatus(.outOfRange, .futureRevision)
    case .noSpace: RPCStatus(.resourceExhausted, .noSpace)
    case .badLeaderTransferee: RPCStatus(.failedPrecondition, .badLeaderTransferee)
    case .downgradeVersionFormat: RPCStatus(.invalidArgument, .invalidDowngradeFormat)
    case .downgradeTargetInvalid: RPCStatus(.invalidArgument, .invalidDowngradeTarget)
    case .downgradeInProgress: RPCStatus(.failedPrecondition, .downgradeInProgress)
    case .noDowngrade: RPCStatus(.failedPrecondition, .noDowngrade)
    case .leaseNotFound: RPCStatus(.notFound, .leaseNotFound)
    case .leaseExists: RPCStatus(.failedPrecondition, .leaseExists)
    case .leaseTimeToLiveTooLarge: RPCStatus(.outOfRange, .leaseTTLTooLarge)
    case .requestTooLarge: RPCStatus(.invalidArgument, .requestTooLarge)
    case .tooManyRequests: RPCStatus(.resourceExhausted, .tooManyRequests)
    case .noLeader: RPCStatus(.unavailable, .noLeader)
    case .diskFull: RPCStatus(.unavailable, .diskFull)
    case .notLeader: RPCStatus(.failedPrecondition, .notLeader)
    case .serverStopped: RPCStatus(.unavailable, .stopped)
    case .timeout: RPCStatus(.unavailable, .timeout)
    case .timeoutLeaderFailure: RPCStatus(.unavailable, .timeoutAfterLeaderFailure)
    case .timeoutConnectionLost: RPCStatus(.unavailable, .timeoutAfterConnectionLoss)
    case .learnerUnsupported: RPCStatus(.failedPrecondition, .notSupportedByLearner)
    case .deadlineExceeded: RPCStatus(.deadlineExceeded, "context deadline exceeded")
    case .memberNotFound: RPCStatus(.notFound, .memberNotFound)
    case .corrupt: RPCStatus(.dataLoss, .corrupt)
    case .rootUserNotExist: RPCStatus(.failedPrecondition, .rootUserMissing)
    case .rootRoleNotExist: RPCStatus(.failedPrecondition, .rootRoleMissing)
    case .userAlreadyExists: RPCStatus(.failedPrecondition, .userExists)
    case .userEmpty: RPCStatus(.invalidArgument, .userNameEmpty)
    case .userNotFound: RPCStatus(.failedPrecondition, .userNotFound)
    case .roleAlreadyExists: RPCStatus(.failedPrecondition, .roleExists)
    case .roleNotFound: RPCStatus(.failedPrecondition, .roleNotFound)
    case .roleEmpty: RPCStatus(.invalidArgument, .roleNameEmpty)
    case .authenticationFailed: RPCStatus(.invalidArgument, .authenticationFailed)
    case .permissionNotGiven: RPCStatus(.invalidArgument, .permissionNotGiven)
    case .permissionDenied: RPCStatus(.permissionDenied, .permissionDenied)
    case .roleNotGranted: RPCStatus(.failedPrecondition, .roleNotGranted)
    case .permissionNotGranted: RPCStatus(.failedPrecondition, .permissionNotGranted)
    case .authNotEnabled: RPCStatus(.failedPrecondition, .authNotEnabled)
    case .invalidAuthToken: RPCStatus(.unauthenticated, .invalidAuthToken)
    case .invalidAuthManagement: RPCStatus(.invalidArgument, .invalidAuthManagement)
    case .oldAuthRevision: RPCStatus(.invalidArgument, .authRevisionIsOld)
    case .memberIDExists: RPCStatus(.failedPrecondition, .memberExists)
    case .peerURLExists: RPCStatus(.failedPrecondition, .peerURLExists)
    case .notEnoughStarted: RPCStatus(.failedPrecondition, .notEnoughStartedMembers)
    case .badMemberURLs: RPCStatus(.invalidArgument, .invalidMemberURLs)
    case .notLearner: RPCStatus(.failedPrecondition, .memberIsNotLearner)
    case .learnerNotReady: RPCStatus(.failedPrecondition, .learnerIsNotReady)
    case .tooManyLearners: RPCStatus(.failedPrecondition, .tooManyLearners)
    case .unhealthy: RPCStatus(.unavailable, .unhealthy)
    case .memberNameExists: RPCStatus(.failedPrecondition, "etcdserver: member name already exists")
    case .badMemberName:
      RPCStatus(
        .invalidArgument,
        "etcdserver: a member name must have 1 to 255 bytes, and no ',', '=' or control character"
      )
    case .readReplicaNotPromotable:
      RPCStatus(.failedPrecondition, "etcdserver: a read replica cannot be promoted")
    case .featureLevelTooLow:
      RPCStatus(.failedPrecondition, "etcdserver: the cluster's feature level is too low")
    case .limitExceeded: RPCStatus(.resourceExhausted, .limitExceeded)
    case .invalidLimit: RPCStatus(.invalidArgument, "etcdserver: invalid limit")
    case .tooManyLimits: RPCStatus(.failedPrecondition, "etcdserver: too many limits in cluster")
    case .invalidSetting: RPCStatus(.invalidArgument, .invalidSetting)
    case .lagging: .notExecuted
    }
  }
}

extension RequestError: CustomStringConvertible {
  package var description: String { status.message }
}
