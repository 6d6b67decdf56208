package import MartletBase
package import MartletLease
import MartletLog
package import MartletMVCC
package import MartletMemberFiles
import MartletMembership
import MartletReplica
import MartletStartRules
package import MartletStorage

/// The identity of the member that this process runs.
package struct MemberIdentity: Sendable {
  package var clusterID: ClusterID
  package var memberID: MemberID
  /// See `ReplicaConfiguration.epoch`.
  package var epoch: UInt64
}

/// The locked data directory of a member and its open store, from `open` until `close`. Thread-safe.
///
/// It does not keep the log: that belongs to the thread of the `LogWriter`, which closes it when it ends.
package final class MemberFiles: Sendable {
  /// Invariant: it is locked until `close`.
  package let directory: DataDirectory
  package let store: Store
  /// The memtables below `store`.
  package let storage: TieredStorage
  /// The database below `storage`.
  package let base: LMDBStorage
  package let leases: LeaseRegistry
  package let presence: FilePresence
  let logScrubber: LogScrubber<PosixFileSystem>

  // The state at the time of opening.

  let identity: MemberIdentity
  let plan: StartPlan
  /// Whether the log had a change of the settings that the store lacked.
  package let replaysSettings: Bool
  /// Whether the member is a founder that has taken part in no term yet.
  let isNewFounder: Bool
  /// The member table that a standby uses instead of the replicated one, which is the primary's. Nil for other members.
  let standbyMembers: MemberTable?

  init(
    _ directory: DataDirectory,
    _ base: LMDBStorage,
    _ recovered: RecoveredMember<PosixFileSystem>,
    leases: LeaseRegistry,
    plan: StartPlan,
    identity: MemberIdentity,
    isNewFounder: Bool,
    standbyMembers: MemberTable?
  ) throws {
    precondition(directory.isLocked, "the files of \(directory.path) are open without their lock")
    self.directory = directory
    store = recovered.store
    storage = recovered.storage
    self.base = base
    self.leases = leases
    presence = try FilePresence(directory, store: base.path)
    logScrubber = recovered.log.scrubber
    self.identity = identity
    self.plan = plan
    replaysSettings = recovered.replaysSettings
    self.isNewFounder = isNewFounder
    self.standbyMembers = standbyMembers
  }

  /// Closes the store and unlocks the directory. No other thread may use them by then.
  package func close(_ tasks: FailingTasks) {
    precondition(directory.isLocked, "the files of \(directory.path) are closed twice")
    if base.damage.error?.isDamage == true, base.indexBytes > 0 {
      // Otherwise the next start would read only the index, and accept writes until the scrub finds the damage again.
      do {
        try StateFile.verifyAtStart.set(true, in: directory.path)
      } catch {
        tasks.note("marking the store for verification", "\(error)")
      }
    }
    base.close()
    directory.close()
  }
}
