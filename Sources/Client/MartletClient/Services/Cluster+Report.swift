import MartletProto
import MartletRPC

#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

extension Cluster {
  /// A Martlet cluster as one member sees it.
  public struct Report: Sendable {
    public var header: ResponseHeader
    /// All members, including unreachable ones.
    public var members: [ObservedMember]
    public var alarms: [Maintenance.Alarm]
    public var featureLevel: UInt64
    /// Whether the cluster was created by `martlet init`.
    public var isManaged: Bool
    public var isAuthEnabled: Bool
    /// Whether the responding member has just confirmed a quorum.
    public var hasQuorum: Bool
    /// See `ClusterSettings.List.isBackupPaused`.
    public var isBackupPaused: Bool
  }

  /// One member, as the responding member sees it.
  public struct ObservedMember: Sendable {
    public var details: MemberDetails
    /// The Martlet version that it runs.
    public var version: String?
    public var isReachable: Bool
    /// Why it is unreachable.
    public var failure: String?
    /// It has been unreachable for at least this long; nil if it is reachable.
    public var unreachableDuration: Duration?
    /// Nil if it does not respond.
    public var status: MemberStatus?

    init(_ wire: Martletpb.ObservedMember) {
      details = MemberDetails(wire.listed ?? .init())
      version = WireValues.optional(wire.version)
      isReachable = wire.isReachable
      failure = WireValues.optional(wire.failure)
      unreachableDuration = wire.isReachable ? nil : .seconds(wire.unreachableSeconds)
      status = wire.report.map { MemberStatus($0) }
    }
  }

  /// What a member reports about itself.
  public struct MemberStatus: Sendable {
    /// The leader that the member knows.
    public var leader: MemberID?
    public var raftTerm: UInt64
    public var appliedIndex: UInt64
    /// The size of the store, including unused space.
    public var storeBytes: Int64
    /// The bytes that count towards the quota.
    public var storeBytesInUse: Int64
    /// Nil if there is no quota.
    public var quotaBytes: Int64?
    /// The space available to the data directory; nil if unknown.
    public var diskFreeBytes: Int64?
    /// The member's wall clock.
    public var clock: Date
    /// Whether it is repairing its data from a peer.
    public var isRepairing: Bool
    /// Whether it knows of an unresolved difference between the members' data.
    public var hasMismatch: Bool
    /// How its log contradicts a leader's. It stops serving until an operator chooses one.
    public var divergence: String?
    /// Why it cannot write to its disk.
    public var diskFailure: String?
    /// Why it cannot write its audit log.
    public var auditFailure: String?
    /// Why it cannot renew its certificates or follow a rotation.
    public var credentialsFailure: String?
    public var certificates: [CertificateStatus]
    /// Nil if no backup is configured.
    public var backup: BackupStatus?
    /// The URL of the backup that it follows, if it is a standby.
    public var standbyOf: String?
    /// Why it cannot follow that backup.
    public var standbyFailure: String?

    init(_ wire: Martletpb.MemberReport) {
      leader = wire.leaderID == 0 ? nil : MemberID(rawValue: wire.leaderID)
      raftTerm = wire.raftTerm
      appliedIndex = wire.appliedIndex
      storeBytes = wire.dbBytes
      storeBytesInUse = wire.dbBytesInUse
      quotaBytes = WireValues.optional(wire.quotaBytes)
      diskFreeBytes = wire.diskFreeBytes < 0 ? nil : wire.diskFreeBytes
      clock = WireValues.date(milliseconds: wire.clock / 1_000_000)
      isRepairing = wire.isRepairing
      hasMismatch = wire.mismatch != nil
      divergence = wire.divergence?.description
      diskFailure = WireValues.optional(wire.diskFailure)
      auditFailure = WireValues.optional(wire.auditFailure)
      credentialsFailure = WireValues.optional(wire.credentialsFailure)
      certificates = wire.certificates.map {
        CertificateStatus(
          flag: $0.use,
          expiry: Date(timeIntervalSince1970: Double($0.expires)),
          needsAttention: $0.needsAttention
        )
      }
      backup = wire.backup.map { BackupStatus($0) }
      standbyOf = wire.standby?.url
      standbyFailure = WireValues.optional(wire.standby?.failure ?? "")
    }
  }

  /// A certificate that a member presents or trusts.
  public struct CertificateStatus: Sendable {
    /// The flag that names its file, such as `peer-cert-file`.
    public var flag: String
    public var expiry: Date
    /// Whether it expires within 30 days, or its automatic renewal is overdue.
    public var needsAttention: Bool
  }

  /// The continuous backup, as one member knows it.
  public struct BackupStatus: Sendable {
    public var url: String
    /// Whether this member is the one that uploads.
    public var isUploading: Bool
    /// The latest revision that has been uploaded.
    public var revision: Int64?
    /// The age of the oldest committed change that cannot be restored yet.
    public var lag: Duration
    /// Why the target cannot be used.
    public var failure: String?
    /// Why the member's key files lack the backup's key.
    public var keyProblem: String?
    /// The end of the last successful verification.
    public var verificationTime: Date?
    /// Why the backup may not be restorable.
    public var verificationFailure: String?

    init(_ wire: Martletpb.BackupReport) {
      url = wire.url
      isUploading = wire.isUploading
      revision = wire.latest?.revision
      lag = .milliseconds(wire.lagMilliseconds)
      failure = WireValues.optional(wire.failure)
      keyProblem = WireValues.optional(wire.keyProblem)
      verificationTime = WireValues.optionalDate(milliseconds: wire.verification?.last?.time ?? 0)
      verificationFailure = WireValues.optional(wire.verification?.doubt ?? "")
    }
  }

  /// The status of a Martlet cluster and its members. It needs no quorum. `martletctl status` has a full diagnosis.
  public func report() async throws(ClientError) -> Report {
    let response = try await scope.call("Reports/ClusterReport", .read) {
      attempt async throws(RPCError) in
      try await ReportsClient(attempt.client).clusterReport(.init(), options: attempt.options)
    }
    return Report(
      header: ResponseHeader(response.header),
      members: response.members.map { ObservedMember($0) },
      alarms: response.alarms.map {
        Maintenance.Alarm(member: MemberID(rawValue: $0.memberID), kind: .init($0.alarm))
      },
      featureLevel: response.featureLevel,
      isManaged: response.isManaged,
      isAuthEnabled: response.isAuthEnabled,
      hasQuorum: response.hasQuorum,
      isBackupPaused: response.isBackupPaused
    )
  }
}
