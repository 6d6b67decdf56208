/// The errors that a receiver must tell apart, and for which gRPC has only a text. Senders take their texts from here, and
/// only this folder interprets them. etcd, its clients and the members of the previous release use the same ones, so none may change.
package enum StatusKind: String, Sendable {
  case emptyKey = "etcdserver: key is not provided"
  case keyNotFound = "etcdserver: key not found"
  case valueProvided = "etcdserver: value is provided"
  case leaseProvided = "etcdserver: lease is provided"
  case tooManyOperations = "etcdserver: too many operations in txn request"
  case duplicateKey = "etcdserver: duplicate key given in txn request"
  case invalidClientVersion = "etcdserver: invalid client api version"
  case invalidSortOption = "etcdserver: invalid sort option"
  case compacted = "etcdserver: mvcc: required revision has been compacted"
  case futureRevision = "etcdserver: mvcc: required revision is a future revision"
  case noSpace = "etcdserver: mvcc: database space exceeded"
  case leaseNotFound = "etcdserver: requested lease not found"
  case leaseExists = "etcdserver: lease already exists"
  case leaseTTLTooLarge = "etcdserver: too large lease TTL"
  case watchCanceled = "etcdserver: watch canceled"
  case memberExists = "etcdserver: member ID already exist"
  case peerURLExists = "etcdserver: Peer URLs already exists"
  case notEnoughStartedMembers =
    "etcdserver: re-configuration failed due to not enough started members"
  case invalidMemberURLs = "etcdserver: given member URLs are invalid"
  case memberNotFound = "etcdserver: member not found"
  case memberIsNotLearner = "etcdserver: can only promote a learner member"
  case learnerIsNotReady =
    "etcdserver: can only promote a learner member which is in sync with leader"
  case tooManyLearners = "etcdserver: too many learner members in cluster"
  case clusterIDMismatch = "etcdserver: cluster ID mismatch"
  case requestTooLarge = "etcdserver: request is too large"
  case tooManyRequests = "etcdserver: too many requests"
  case rootUserMissing = "etcdserver: root user does not exist"
  case rootRoleMissing = "etcdserver: root user does not have root role"
  case userExists = "etcdserver: user name already exists"
  case userNameEmpty = "etcdserver: user name is empty"
  case userNotFound = "etcdserver: user name not found"
  case roleExists = "etcdserver: role name already exists"
  case roleNotFound = "etcdserver: role name not found"
  case roleNameEmpty = "etcdserver: role name is empty"
  case authenticationFailed = "etcdserver: authentication failed, invalid user ID or password"
  case permissionNotGiven = "etcdserver: permission not given"
  case permissionDenied = "etcdserver: permission denied"
  case roleNotGranted = "etcdserver: role is not granted to the user"
  case permissionNotGranted = "etcdserver: permission is not granted to the role"
  case authNotEnabled = "etcdserver: authentication is not enabled"
  case invalidAuthToken = "etcdserver: invalid auth token"
  case invalidAuthManagement = "etcdserver: invalid auth management"
  case authRevisionIsOld = "etcdserver: revision of auth store is old"
  case noLeader = "etcdserver: no leader"
  case diskFull = "etcdserver: no space left on device"
  case notLeader = "etcdserver: not leader"
  case leaderChanged = "etcdserver: leader changed"
  case notCapable = "etcdserver: not capable"
  case stopped = "etcdserver: server stopped"
  case timeout = "etcdserver: request timed out"
  case timeoutAfterLeaderFailure =
    "etcdserver: request timed out, possibly due to previous leader failure"
  case timeoutAfterConnectionLoss = "etcdserver: request timed out, possibly due to connection lost"
  case timeoutWaitingForApply =
    "etcdserver: request timed out, waiting for the applied index took too long"
  case unhealthy = "etcdserver: unhealthy cluster"
  case corrupt = "etcdserver: corrupt cluster"
  case notSupportedByLearner = "etcdserver: rpc not supported for learner"
  case badLeaderTransferee = "etcdserver: bad leader transferee"
  case invalidDowngradeFormat = "etcdserver: wrong downgrade target version format"
  case invalidDowngradeTarget = "etcdserver: invalid downgrade target version"
  case noClusterVersion = "etcdserver: cluster version not found during downgrade"
  case downgradeInProgress = "etcdserver: cluster has a downgrade job in progress"
  case noDowngrade = "etcdserver: no inflight downgrade job"
  case canceled = "etcdserver: request canceled"
  case deadlineExceeded = "etcdserver: context deadline exceeded"
  case loginWithoutPassword = "auth: authentication failed, password was given for no password user"
  case userWithoutPassword = "martlet: the user has no password"
  case electionWithoutLeader = "election: no leader"
  case notElectionLeader = "election: not leader"
  /// With exactly this text, etcd's Go client retries even a write at another endpoint.
  case notExecuted = "there is no connection available"

  // Between members.
  case callerRemoved = "the member has been permanently removed from the cluster"
  case callerReplaced = "another data directory has taken this member's place"
  case callerIsCopy = "another process is already running as this member"

  // Details follow these texts.
  case otherCluster = "cluster ID mismatch"
  case otherMember = "member ID mismatch"
  case limitExceeded = "etcdserver: limit exceeded"
  case invalidSetting = "etcdserver: invalid setting"
  case settingRefused = "etcdserver: the setting"
  case readAtStandby = "etcdserver: this member is a standby and does not serve linearizable reads"
  case leaseAtStandby = "etcdserver: this member is a standby and does not have the lease"
  case primaryRuns = "etcdserver: the primary has not stopped"
  case backupUnreadable = "etcdserver: the standby cannot read the rest of the backup"
  case unreliableTimes = "martlet: the recorded times are unreliable"

  /// The end of the details of `limitExceeded`, for a limit of a user's rate.
  case rateExceeded = " per second"
  /// A part of several messages of gRPC's libraries.
  case messageTooLarge = "larger than max"

  private static let detailed: [StatusKind] = [
    .otherCluster, .otherMember, .limitExceeded, .invalidSetting, .settingRefused, .readAtStandby,
    .leaseAtStandby, .primaryRuns, .backupUnreadable, .unreliableTimes, .userNotFound, .noSpace,
  ]

  /// Nil for any other message.
  package init?(message: String) {
    // A proxy, or the reason of a cancelled watch, puts its own text first.
    let text = message[
      (message.firstRange(of: "etcdserver: ")?.lowerBound ?? message.startIndex)...
    ]
    if let kind = Self(rawValue: String(text))
      ?? Self.detailed.first(where: { text.hasPrefix($0.text) })
    {
      self = kind == .limitExceeded && text.hasSuffix(Self.rateExceeded.text) ? .rateExceeded : kind
    } else if message.contains(Self.messageTooLarge.text) {
      self = .messageTooLarge
    } else {
      return nil
    }
  }

  package var text: String { rawValue }

  package var isOverLimit: Bool { self == .limitExceeded || self == .rateExceeded }

  /// Whether etcd's Go client prints the message as it is, because it comes from a member and not from gRPC.
  package static func isFromMember(_ message: String) -> Bool { message.hasPrefix("etcdserver: ") }
}

extension RPCStatus {
  package init(_ code: RPCCode, _ kind: StatusKind) { self.init(code, kind.text) }

  package var kind: StatusKind? { StatusKind(message: message) }
}
