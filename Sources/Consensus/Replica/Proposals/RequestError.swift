package import MartletAuth
package import MartletMVCC
import MartletRaft

/// Why a request was refused: those errors of etcd that this build can produce.
///
/// The status code and text that clients see are in `MartletServer`'s `ErrorTable`, one row each. The
/// raw value is passed between threads, and to other members when a leader refuses their proposals.
/// Those members may run another release, so cases must keep their order, and new ones go to the end.
package enum RequestError: UInt8, Error, CaseIterable, Sendable {
  case keyNotProvided = 1
  case keyNotFound
  case valueProvided
  case leaseProvided
  case tooManyOperations
  case duplicateKey
  case invalidSortOption
  case compacted
  case futureRevision
  case noSpace
  case badLeaderTransferee
  case downgradeVersionFormat
  case downgradeTargetInvalid
  case downgradeInProgress
  case noDowngrade
  case leaseNotFound
  case leaseExists
  case leaseTimeToLiveTooLarge
  case requestTooLarge
  case tooManyRequests
  case noLeader
  case notLeader
  case serverStopped
  case timeout
  case memberNotFound
  case corrupt
  case rootUserNotExist
  case rootRoleNotExist
  case userAlreadyExists
  case userEmpty
  case userNotFound
  case roleAlreadyExists
  case roleNotFound
  case roleEmpty
  case authenticationFailed
  case permissionNotGiven
  case permissionDenied
  case roleNotGranted
  case permissionNotGranted
  case authNotEnabled
  case invalidAuthToken
  case invalidAuthManagement
  case oldAuthRevision
  case memberIDExists
  case peerURLExists
  case notEnoughStarted
  case badMemberURLs
  case notLearner
  case learnerNotReady
  case tooManyLearners
  case unhealthy
  case timeoutLeaderFailure
  case timeoutConnectionLost
  case learnerUnsupported
  /// There was no leader from the arrival of a write until its deadline.
  case deadlineExceeded
  /// The member's disk is full, and there is no other member that could do the write.
  case diskFull
  /// Another member has the name, or has reserved it.
  case memberNameExists
  case badMemberName
  case readReplicaNotPromotable
  /// The entry's operation needs a higher feature level than the log had reached.
  case featureLevelTooLow
  /// The request is over the limit of a prefix or a user.
  case limitExceeded
  case invalidLimit
  case tooManyLimits
  case invalidSetting
  /// The member does not keep up, so the client should repeat the request at another.
  case lagging
  case invalidCompare
}

extension RequestError {
  package init(_ error: StoreError) {
    switch error {
    case .keyNotProvided: self = .keyNotProvided
    case .keyNotFound: self = .keyNotFound
    case .valueProvided: self = .valueProvided
    case .leaseProvided: self = .leaseProvided
    case .leaseNotFound: self = .leaseNotFound
    case .tooManyOperations: self = .tooManyOperations
    case .duplicateKey: self = .duplicateKey
    case .invalidCompare: self = .invalidCompare
    case .invalidSortOption: self = .invalidSortOption
    case .compacted: self = .compacted
    case .futureRevision: self = .futureRevision
    case .noSpace: self = .noSpace
    case .limitExceeded: self = .limitExceeded
    // Clients retry after a timeout, also with other members.
    case .unreadable: self = .timeout
    case .overloaded: self = .tooManyRequests
    // The member stops for a repair, so clients must turn to another one.
    case .corrupt: self = .serverStopped
    }
  }

  package init(_ error: AuthError) {
    switch error {
    case .rootUserNotExist: self = .rootUserNotExist
    case .rootRoleNotExist: self = .rootRoleNotExist
    case .userAlreadyExists: self = .userAlreadyExists
    case .userEmpty: self = .userEmpty
    case .userNotFound: self = .userNotFound
    case .roleAlreadyExists: self = .roleAlreadyExists
    case .roleNotFound: self = .roleNotFound
    case .roleEmpty: self = .roleEmpty
    case .permissionNotGiven: self = .permissionNotGiven
    case .permissionDenied: self = .permissionDenied
    case .roleNotGranted: self = .roleNotGranted
    case .permissionNotGranted: self = .permissionNotGranted
    case .invalidManagement: self = .invalidAuthManagement
    case .oldRevision: self = .oldAuthRevision
    }
  }

  init(_ error: ProposeError) {
    switch error {
    case .notLeader, .transferring: self = .noLeader
    case .dropped: self = .tooManyRequests
    // Only changes of the membership cause these errors.
    case .configurationPending: self = .tooManyRequests
    case .configurationInvalid: self = .notEnoughStarted
    }
  }
}
