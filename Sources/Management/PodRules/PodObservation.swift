package import MartletBase

/// The input of one decision of `PodMachine`. The fields must be observed in the order of their declaration.
package struct PodObservation: Sendable {
  /// Nil if the Kubernetes API is unavailable.
  package var set: SetView?
  package var member: MemberState
  package var volume: PodVolume
  /// Nil unless the member serves, and a quorum has just confirmed it as the leader.
  package var leadership: Leadership?
  /// Without `set`: whether the API's error may be temporary, unlike those after an uninstallation.
  package var isFailureTemporary = true
  /// Without `set`: the latest generation of this volume's installation that another pod has.
  package var peerGeneration: UInt32 = 0
  /// Whether the pod has been told to stop, before `set` was read.
  package var isTerminating = false

  package init(set: SetView?, member: MemberState, volume: PodVolume) {
    self.set = set
    self.member = member
    self.volume = volume
  }
}

/// What the Kubernetes API has about the StatefulSet.
package struct SetView: Sendable {
  /// The most pods in a set. The chart's Role names each of them.
  package static let replicasMax = 9
  static let defaultGracePeriod: Duration = .seconds(30)

  package var record: SetRecord
  package var replicas: Int
  /// The operator's request for a recovery; empty if there is none.
  package var recovery = ""
  /// The ordinals from `replicas` on that have a volume claim. Only needed if `needsClaims`.
  package var retainedClaims: [Int] = []
  /// Whether the volumes end with their pods.
  package var isEphemeral = false
  /// The time from telling a pod to stop until killing it.
  package var gracePeriod: Duration = Self.defaultGracePeriod

  package init(record: SetRecord, replicas: Int) {
    self.record = record
    self.replicas = replicas
  }

  package var needsClaims: Bool { record.isNew }

  /// Scaling to zero keeps all members.
  package func isLeaving(_ ordinal: Int) -> Bool { replicas > 0 && ordinal >= replicas }
}

/// The state of the member in a pod's process.
package struct MemberState: Equatable, Sendable {
  /// The view of a member whose files are open.
  package struct Replica: Equatable, Sendable {
    package var hasLeader = false
    /// The member's response to an outage. Only needed without a leader.
    package var response = SetRecord.Response.unusable
    /// The number of replicas at which all voters have a pod.
    package var replicasNeeded = 0
    /// Whether the only backup is an inherited one, about which an operator has yet to decide.
    package var isBackupPaused = false

    package init() {}
  }

  package enum Trial: Equatable, Sendable {
    /// With the end of the log, for a survivor or a copy.
    case passed(SetRecord.Response)
    case failed(String)
  }

  /// From `PodAction.start` until the member has stopped or failed.
  package var isRunning = false
  package var replica: Replica?
  /// Whether the member has served clients in its last run, and no damage has been found since.
  package var isIntact = false
  /// Why its last run ended. Nil again when a later run has opened the files.
  package var failure: String?
  /// Whether that was because the cluster has removed it.
  package var isRemoved = false
  /// Nil unless the last run was a trial, and has finished.
  package var trial: Trial?

  package init() {}

  package var isServing: Bool { isIntact && replica?.hasLeader == true }

  /// False while the member opens its files or restores a backup, which may take long.
  var lacksLeader: Bool { replica.map { !$0.hasLeader } ?? (!isRunning || failure != nil) }
}

/// The cluster as its leader sees it.
package struct Leadership: Sendable {
  package struct Member: Sendable {
    package var id: MemberID
    /// Nil for a member outside the StatefulSet, which is never changed.
    package var ordinal: Int?
    package var isVoter = false
    package var hasStarted = false
    /// True for the leader itself.
    package var isConnected = false

    package init(id: MemberID, ordinal: Int?) {
      self.id = id
      self.ordinal = ordinal
    }
  }

  package var members: [Member]
  package var removed: Set<MemberID>
  /// See `SetRecord.backup`.
  package var backup = ""

  package init(members: [Member], removed: Set<MemberID>) {
    self.members = members
    self.removed = removed
  }
}
