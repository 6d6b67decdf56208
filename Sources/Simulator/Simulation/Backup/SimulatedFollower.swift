import Logging
import MartletBackupFormat
import MartletBase
import MartletFollower
import MartletMembership
import MartletObjectStore
import MartletReplica
import MartletSimulatedDisks
import MartletStorage
import MartletThreads

/// Runs a standby's `BackupFollower`, and connects it with the simulated replica and store, as `StandbyMember` does in a server.
/// It is used only on the simulation's thread.
final class SimulatedFollower: FollowerHost, @unchecked Sendable {
  private unowned let backup: SimulatedBackup
  private unowned let member: SimulatedMember
  let process: SimulatedProcess
  let status: FollowerStatus
  let logger: Logger

  init(_ backup: SimulatedBackup, of member: SimulatedMember, following history: HistoryID) throws {
    self.backup = backup
    self.member = member
    process = SimulatedProcess(member.simulation, on: member.node)
    status = process.enter { FollowerStatus() }
    logger = backup.makeLogger(for: member.node)
    process.findFault = { [status] in status.current.findFault() }
    let source = StandbySource(
      BackupLocation(try ObjectStoreURL(SimulatedBucket.url), history),
      in: SimulatedObjectStore(backup, in: process),
      pollInterval: .milliseconds(500)
    ) { [unowned self] in self.backup.allKeys }
    process.enter {
      _ = process.startThread { [self] in
        var follower = BackupFollower(history, in: source, feeding: feed)
        follower.run()
      }
    }
  }

  var feed: ReplicaFeed { ReplicaFeed(member: self, status: status) }

  func tearDown() { process.end { status.wakeUps.close() } }

  var clusterID: ClusterID { member.simulation.founding.clusterID }
  var applied: LogIndex { member.machine.status.applied }

  func call<Response>(_ call: ReplicaCall<Response>) -> Response? {
    member.call(call, from: process)
  }

  func flush() throws {
    guard try member.flush(from: process) else { throw CancellationError() }
  }

  func replaceStore(
    load: (any ReplayStorage) throws -> LoadedBase,
    admit: (LoadedBase) throws -> Void,
    install: (ReceivedSnapshot) throws -> Void
  ) throws {
    let storage = MemoryStorage(disk: member.node.disk, path: member.createIncomingStore())
    do {
      let loaded: LoadedBase = try load(storage)
      try admit(loaded)
      try install(loaded.snapshot)
    } catch {
      storage.close(keepsFile: false)
      throw error
    }
  }

  var allowsSecondIndex: Bool { true }

  var requiresEncryption: Bool { backup.standbyRecord?.requiresEncryption == true }

  func requireEncryption() { backup.standbyRecord?.requiresEncryption = true }

  var baseIndex: LogIndex { backup.standbyBase }

  func noteBase(at index: LogIndex) { backup.standbyBase = index }
}
