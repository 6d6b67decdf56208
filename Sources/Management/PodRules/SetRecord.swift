package import MartletBase

/// The state that the pods of a StatefulSet share outside their volumes. It is replaced only by compare-and-swap, and the
/// pods rebuild it if it is lost. The keys of its dictionaries are ordinals.
package struct SetRecord: Equatable, Sendable {
  /// Where the data of a new generation comes from.
  package enum Source: String, Sendable {
    case empty = "empty"
    case backup = "backup"
    case survivor = "survivor"
    case copy = "copy"
  }

  /// The exclusive right of one volume to begin the generation.
  package struct Founding: Equatable, Sendable {
    package var source: Source
    package var volume: MemberID

    package init(source: Source, volume: MemberID) {
      self.source = source
      self.volume = volume
    }
  }

  /// A leader's decision about the volume that a pod has reported.
  package enum Verdict: Equatable, Sendable {
    /// It is a learner, and may start. The token is empty unless the cluster is managed.
    case admitted(token: String)
    /// It belongs to no member, and the leader would admit an empty one.
    case dismissed
  }

  /// A pod's claim that there is no leader. A leader with a quorum deletes it.
  package struct Outage: Equatable, Sendable {
    /// Random. A request for a recovery must repeat it, so that it cannot act in a later outage.
    package var code: String
    /// The pods that have run during the outage without a leader.
    package var responses: [Int: Response] = [:]

    package init(code: String) {
      self.code = code
    }
  }

  package enum Response: Equatable, Sendable {
    case unusable
    /// A recovery could use this pod's data, whose log ends here.
    case survivor(term: UInt64, index: UInt64)
  }

  /// Counts the foundings, recoveries and restores. Members of an earlier generation must not run.
  package var generation: UInt32 = 0
  /// The ID of the volume that began the first generation. Generations of different installations cannot be compared.
  /// Nil if it is unknown.
  package var installation: MemberID?
  /// Nil until the generation has had a leader.
  package var clusterID: ClusterID?
  /// Nil from then on.
  package var founding: Founding?
  /// The URL of the cluster's history in its backup; empty if there is none.
  package var backup = ""
  /// In a cluster that was made from a copy, the URL of the original's backup, to which no member may write.
  package var originalBackup = ""
  package var outage: Outage?
  /// The last report of each pod, which may no longer exist.
  package var volumes: [Int: PodVolume] = [:]
  package var verdicts: [Int: Verdict] = [:]

  package init() {}

  /// Whether no cluster is known to have existed.
  var isNew: Bool { generation == 0 && clusterID == nil }

  /// The pod that still has the volume of `founding`.
  var founder: Int? { volumes.filter { $0.value.id == founding?.volume }.keys.min() }

  func isSuperseded(_ volume: PodVolume) -> Bool {
    volume.hasData && volume.generation < generation && isComparable(volume)
  }

  private func isComparable(_ volume: PodVolume) -> Bool {
    installation == nil || volume.installation == nil || installation == volume.installation
  }

  func isForeign(_ volume: PodVolume) -> Bool {
    if volume.hasData, !isComparable(volume) { return true }
    guard let clusterID, let other = volume.clusterID else { return false }
    return other != clusterID && !isSuperseded(volume)
  }

  mutating func report(_ volume: PodVolume, of ordinal: Int) {
    let old: PodVolume? = volumes[ordinal]
    if old?.id != volume.id { verdicts[ordinal] = nil }
    if old?.id != volume.id || old?.isCopy != volume.isCopy { outage?.responses[ordinal] = nil }
    // The leader may have judged a report from an earlier version of the record.
    if verdicts[ordinal] == .dismissed,
      old?.generation != volume.generation || old?.memberID != volume.memberID
    {
      verdicts[ordinal] = nil
    }
    volumes[ordinal] = volume.report
    guard volume.hasData, !volume.isCopy, isComparable(volume) else { return }
    if volume.generation > generation { catchUp(with: volume) }
    if installation == nil, volume.generation == generation, !isForeign(volume) {
      installation = volume.installation
    }
    let isFounder: Bool = founding == Founding(source: .copy, volume: volume.id)
    if isFounder || originalBackup.isEmpty { originalBackup = volume.originalBackup }
  }

  /// Makes a record that was lost, or has returned to an earlier version, follow the data.
  mutating func catchUp(with volume: PodVolume) {
    begin(volume.generation, nil)
    installation = volume.installation
    // These volumes may have members by now, which the leader would replace.
    volumes = volumes.filter { $0.value.hasData }
    if !volume.originalBackup.isEmpty { originalBackup = volume.originalBackup }
  }

  /// Whether most pods have the cluster of `volume`, and none has the record's.
  func isOutvoted(by volume: PodVolume, replicas: Int) -> Bool {
    let clusters: [ClusterID?] = volumes.filter { $0.key < replicas && !$0.value.isCopy }.map(
      \.value.clusterID
    )
    return founder == nil && (clusterID == nil || !clusters.contains(clusterID))
      && clusters.count { $0 == volume.clusterID } * 2 > replicas
  }

  mutating func begin(_ generation: UInt32, _ founding: Founding?) {
    self.generation = generation
    self.founding = founding
    clusterID = nil
    outage = nil
    verdicts = [:]
  }
}
