package import MartletBase

/// The content of one pod's data directory.
package struct PodVolume: Hashable, Sendable {
  /// Random, and new for every empty directory. A member that joins gets it as its ID.
  package var id: MemberID
  /// The `SetRecord.generation` that the directory has founded or joined. It is 0 before that, and for data that
  /// was not created in a pod.
  package var generation: UInt32 = 0
  /// True for damaged data and for etcd's too.
  package var hasData = false
  /// Both are nil without data, and until etcd's data is taken over.
  package var memberID: MemberID?
  package var clusterID: ClusterID?
  /// Whether the member was intact when scaling down removed it.
  package var hasLeft = false

  package init(id: MemberID) {
    self.id = id
  }

  package var isUnused: Bool { !hasData && generation == 0 }

  /// Whether this directory, which was set aside, may be deleted while the member of `successor` serves.
  package func isRedundant(beside successor: PodVolume) -> Bool {
    hasLeft && generation == successor.generation && clusterID == successor.clusterID
  }
}
