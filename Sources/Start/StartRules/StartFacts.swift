package import MartletBase
package import MartletInternalProto
package import MartletLog
package import MartletMemberFiles
package import MartletMembership
package import MartletProto
package import MartletRaft
package import MartletRepair
package import MartletReplica

/// Everything that a start knows. `nextStep()` decides by these values alone.
package struct StartFacts {
  package var flags: StartFlags
  package var directory: DirectoryFacts
  /// The result of `StartStep.ask`; nil before it.
  package var responses: [PeerResponse]?
  /// The result of `StartStep.listen`; nil before it.
  package var callers: [ServerURL]?
  /// The result of `StartStep.claim`; nil before it.
  package var place: PlaceRecord?
  /// What the member has found when it last opened its files in this process, until a step has dealt with it.
  package var diagnosis: Diagnosis?
  /// Whether a full disk has kept it from opening the files of its repair.
  package var lacksSpace: Bool = false

  package init(_ flags: StartFlags, _ directory: DirectoryFacts) {
    self.flags = flags
    self.directory = directory
  }
}

package enum Deployment: CaseIterable, Sendable {
  case flags, managed, pod
}

/// The part of the configuration that decides a start.
package struct StartFlags: Sendable {
  package var deployment: Deployment
  package var name: String
  package var path: String
  /// See `KnownMembers.logLocation`.
  package var logLocation: String = ""
  /// Empty without `--initial-advertise-peer-urls`.
  package var peerURLs: [String] = []
  /// Nil unless `--initial-cluster` or a discovery names this member with its peer URLs.
  package var initialCluster: InitialCluster?
  /// The cluster that these members found.
  package var founding: MemberTable?
  package var needsDiscovery: Bool = false
  /// SRV records have no member names.
  package var hasInventedNames: Bool = false
  package var joins: Bool = false
  /// The ID under which the cluster has added a pod.
  package var admittedID: MemberID?
  package var forcesNewCluster: Bool = false
  package var isStandby: Bool = false
  /// Whether the members of a running cluster on other machines could call the peer port.
  package var isReachableByOthers: Bool = false
  package var hasEncryptionKey: Bool = false
  /// Why no handshake with a peer could succeed.
  package var peerCertificateDefect: String?

  package init(_ deployment: Deployment, name: String, path: String) {
    self.deployment = deployment
    self.name = name
    self.path = path
  }
}

package struct DirectoryFacts {
  package enum Content {
    case empty
    /// The members are unknown while etcd runs.
    case etcd(KnownMembers?)
    /// `IDENTITY` is damaged or missing.
    case unidentified(DataDirectoryError)
    case member(DirectoryIdentity)
  }

  package enum Standby { case following, promoted }

  package var content: Content
  package var stateFiles: Set<StateFile> = []
  package var members: KnownMembers?
  package var repair: RepairRecord?
  package var divergence: Divergence?
  package var copyMark: CopyMark?
  package var place: PlaceRecord?
  package var location: FileLocation?
  package var standby: Standby?
  /// Only for a directory without an identity.
  package var logOwner: LogMetadata?
  package var hasLog: Bool = false
  /// Whether the log's directory was ever used, unlike an empty mount point.
  package var hasLogLock: Bool = false
  /// Nil while the store and the log are in use, or a repair replaces them.
  package var data: DataFacts?

  package init(_ content: Content) { self.content = content }
}

/// The metadata of the store, and the end of the log.
package struct DataFacts {
  package struct Store {
    package let metadata: StoredMetadata
    let installed: LogMark?
    /// The encoded `CredentialTable`.
    package let credentials: [UInt8]?

    /// Nil for a store that was never written.
    package init?(reading value: (String) throws -> [UInt8]?) throws {
      guard let metadata = try StoredMetadata(value) else { return nil }
      self.metadata = metadata
      installed = try value(StoredMetadata.installKey).map { try LogMark(decoding: $0) }
      credentials = try value(Martletpb.CredentialTable.metadataKey)
    }
  }

  package var store: Store?
  package var log: RecoveredLog?
  package var damage: Damage?
  /// Whether the files were copied from a running member, each at another moment. Only then are the rest set.
  package var isLiveCopy: Bool = false
  /// The log is a copy, although it may be that of a closed one.
  package var isLogCopy: Bool = false
  /// Whether the store's two names lead to different files. `store` or `linkedStore` is nil if that one is damaged.
  package var hasTwoStores: Bool = false
  package var linkedStore: Store?
  /// The segments lack entries that were written during the copy.
  package var shortLog: Damage?

  package init() {}
}

package struct PeerResponse: Sendable {
  package let state: Martletpb.ClusterStateResponse
  /// For the names in `--initial-cluster`, the listed members that have their URLs, after name lookups.
  package let ids: [String: MemberID]

  package init(_ state: Martletpb.ClusterStateResponse, ids: [String: MemberID]) {
    self.state = state
    self.ids = ids
  }

  var members: [Member] { state.members.map { Member($0) } }

  /// The entry of the starting member. A peer that is behind may list a predecessor at the URL of a pod.
  package func entry(of flags: StartFlags) -> Member? {
    members.first { $0.id == flags.admittedID ?? ids[flags.name] }
  }
}
