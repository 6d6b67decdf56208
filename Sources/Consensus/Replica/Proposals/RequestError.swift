package import MartletAuth
package import MartletMVCC
import MartletRaft

/// Why a request was refused: those errors of etcd that this build can produce.
///
/// The status code and text that clients see are in `MartletServer`'s `ErrorTable`, one row each. The
/// raw value is passed between threads, and to other members when a leader refuses their proposals.
/// Those members may run another release, so a number is never changed or reused. Zero means success.
package enum RequestError: UInt8, Error, CaseIterable, Sendable {
  case keyNotProvided = 1
  case keyNotFound = 2
  case valueProvided = 3
  case leaseProvided = 4
  case tooManyOperations = 5
  case duplicateKey = 6
  case invalidSortOption = 7
  case compacted = 8
  case futureRevision = 9
  case noSpace = 10
  case badLeaderTransferee = 11
  case downgradeVersionFormat = 12
  case downgradeTargetInvalid = 13
  case downgradeInProgress = 14
  case noDowngrade = 15
  case leaseNotFound = 16
  case leaseExists = 17
  case leaseTimeToLiveTooLarge = 18
  case requestTooLarge = 19
  case tooManyRequests = 20
  case noLeader = 21
  case notLeader = 22
  case serverStopped = 23
  case timeout = 24
  case memberNotFound = 25
  case corrupt = 26
  case rootUserNotExist = 27
  case rootRoleNotExist = 28
  case userAlreadyExists = 29
  case userEmpty = 30
  case userNotFound = 31
  case roleAlreadyExists = 32
  case roleNotFound = 33
  case roleEmpty = 34
  case authenticationFailed = 35
  case permissionNotGiven = 36
  case permissionDenied = 37
  case roleNotGranted = 38
  case permissionNotGranted = 39
  case authNotEnabled = 40
  case invalidAuthToken = 41
  case invalidAuthManagement = 42
  case oldAuthRevision = 43
  case memberIDExists = 44
  case peerURLExists = 45
  case notEnoughStarted = 46
  case badMemberURLs = 47
  case notLearner = 48
  case learnerNotReady = 49
  case tooManyLearners = 50
  case unhealthy = 51
  case timeoutLeaderFailure = 52
  case timeoutConnectionLost = 53
  case learnerUnsupported = 54
  /// There was no leader from the arrival of a write until its deadline.
  case deadlineExceeded = 55
  /// The member's disk is full, and there is no other member that could do the write.
  case diskFull = 56
  /// Another member has the name, or has reserved it.
  case memberNameExists = 57
  case badMemberName = 58
  case readReplicaNotPromotable = 59
  /// The entry's operation needs a higher feature level than the log had reached.
  case featureLevelTooLow = 60
  /// The request is over the limit of a prefix or a user.
  case limitExceeded = 61
  case invalidLimit = 62
  case tooManyLimits = 63
  case invalidSetting = 64
  /// The member does not keep up, so the client should repeat the request at another.
  case lagging = 65
  case invalidCompare = 66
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
