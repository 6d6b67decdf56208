import Logging
import MartletArchiver
import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletInternalProto
import MartletMVCC
import MartletMembership
import MartletObjectStore
import MartletProto
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage
import MartletThreads

/// Runs a member's `Archiver`, and connects it with the simulated replica, store and network, as `ArchivedMember` does in a server.
/// It is used only on the simulation's thread.
final class SimulatedArchiver: ArchiveHost, @unchecked Sendable {
  unowned let member: SimulatedMember
  let process: SimulatedProcess
  let store: SimulatedObjectStore
  let keys: SimulatedKeys
  private var archiver: Archiver?
  /// The version of the settings that the member has last noticed.
  var settingsVersion: UInt64
  /// The revisions that the member has had while this archiver ran, with their true times.
  var revisions: [(time: UInt64, revision: Revision)] = []
  /// The peers that have failed to provide entries since the member has learned of its leader.
  private(set) var unhelpfulPeers: Set<MemberID> = []
  private var leader: (id: MemberID, term: Term, since: UInt64) = (.none, .zero, 0)
  private(set) var logger = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }

  private var simulation: Simulation { member.simulation }

  /// All objects end after `index`.
  init(_ backup: SimulatedBackup, of member: SimulatedMember, after index: LogIndex) throws {
    self.member = member
    settingsVersion = member.machine.tables.settings.version
    process = SimulatedProcess(member.simulation, on: member.node)
    store = SimulatedObjectStore(backup, in: process, writer: member.node)
    keys = SimulatedKeys(on: member.node)
    logger = backup.makeLogger(for: member.node)
    let plan: BackupPlan = backup.plan
    let target = BackupTarget(
      store,
      at: try ObjectStoreURL(SimulatedBucket.url),
      keys: keys,
      retention: plan.retention,
      uploadInterval: plan.uploadInterval,
      verifyInterval: plan.verifyInterval,
      bufferBytes: plan.bufferBytes
    )
    process.findFault = { [unowned self] in archiver?.findFault() }
    process.enter {
      let archiver = Archiver(target, member: self, after: index)
      archiver.confirmSettings(version: settingsVersion)
      self.archiver = archiver
      // A virtual thread always starts.
      try? WorkerThread(name: "monitor") { archiver.runBlocking() }.detach()
    }
  }

  var report: Martletpb.BackupReport? { process.enter { archiver?.report } }

  func confirmSettings() { archiver?.confirmSettings(version: settingsVersion) }

  /// Runs a blocking step of a graceful stop, and then `body`.
  func run(_ step: @escaping (Archiver) -> Void, then body: @escaping (SimulatedMember) -> Void) {
    guard let archiver else { return }
    process.enter {
      _ = process.startThread { [member] in
        step(archiver)
        member.later(0, body)
      }
    }
  }

  func tearDown() { process.end { archiver.take()?.stop() } }

  // MARK: The state of the member

  var clusterID: ClusterID { simulation.founding.clusterID }
  var place: Martletpb.BackupWriter {
    .init(memberID: member.node.id.rawValue, site: member.node.name)
  }
  var memory: MemoryPlan { .unlimited }
  var isStopping: Bool { member.isStopping || process.hasEnded }

  var status: ArchiveHostStatus {
    let machine: ReplicaMachine = member.machine
    let replica: ReplicaStatus = machine.status
    if replica.leader != .none, (replica.leader, replica.term) != (leader.id, leader.term) {
      // One search for entries may span several terms of the same leader.
      if replica.leader != leader.id { unhelpfulPeers = [] }
      leader = (replica.leader, replica.term, process.monotonicNanoseconds)
    }
    return ArchiveHostStatus(
      replica: replica,
      leaderSince: MonotonicTime(nanoseconds: leader.since),
      settingsVersion: machine.tables.settings.version,
      backupRecord: machine.tables.backup,
      hasPeers: machine.tables.members.members.count > 1,
      isCorrupt: replica.isCorrupt
    )
  }

  // MARK: The replica and its peers

  func call<Response>(_ call: ReplicaCall<Response>) throws(ReplicaUnavailable) -> Response {
    guard let response = member.call(call, from: process) else { throw ReplicaUnavailable() }
    return response
  }

  func catchUp() throws(ReplicaUnavailable) {
    let isCurrent: Bool = process.block(orElse: false) { resume in
      member.later(0) { $0.machine.isBroken ? resume(false) : $0.driver.whenUpToDate(resume) }
    }
    if !isCurrent { throw ReplicaUnavailable() }
  }

  func propose(_ operation: ReplicatedOperation, _ request: some MartletProto.Message) {
    if !process.hasEnded { member.proposeOwn(operation, request) }
  }

  func ask(
    _ id: MemberID,
    _ request: Martletpb.AppliedEntriesRequest
  ) -> Martletpb.AppliedEntriesResponse? {
    let response: Martletpb.AppliedEntriesResponse? = process.block(orElse: nil) { resume in
      let host = SimulatedHost(member: member)
      member.tasks.start { resume(await host.ask(id, request)) }
      member.later(0) { _ in }
    }
    if response?.entries.first?.index != request.after + 1 { unhelpfulPeers.insert(id) }
    return response
  }

  // MARK: The store

  func flush() throws {
    guard try member.flush(from: process) else { throw ReplicaUnavailable() }
  }

  func export(for purpose: ExportPurpose) throws(StorageError) -> any StoreExport {
    let export = try MemoryExport(of: member.storage)
    // A store cancels an export that costs too much space.
    if purpose == .backup, simulation.isFaulty, simulation.random.oneIn(6) {
      simulation.count(.cancelledBases)
      export.end()
    }
    return export
  }

  var storeBytes: Int { member.storage.bytesInUse }

  func hashKV(at revision: Revision) throws(ReplicaUnavailable) -> RevisionHash? {
    try? member.store.hashKV(revision: revision, reader: member.reader)
  }

  // MARK: The disk

  func seesDirectory(of writer: Martletpb.BackupWriter) -> Bool { false }

  func openTarget(at url: String) -> any ObjectStore { store }
  var freeLogBytes: Int? { nil }
  func spool(to destination: any ObjectStore) -> (any ObjectStore)? { nil }
  func isRotated(from key: SecretKey) -> Bool { false }

  func rebuild(
    _ check: PointCheck,
    content: () throws -> PointCheck.Content?,
    pace: () throws -> Bool
  ) throws -> String? {
    if process.nextRandom().isMultiple(of: 4) { return "the disk has no space" }
    try check.rebuild(in: MemoryStorage(), content: try content()) { _, _, _ in _ = try pace() }
    return nil
  }

  func removeTemporaryStores() {}
  func stop() {}
}

/// The key file of one life of a member.
final class SimulatedKeys: BackupKeys, @unchecked Sendable {
  private let node: SimulatedNode
  private(set) var current: [SecretKey] = []
  private(set) var known: [SecretKey] = []

  init(on node: SimulatedNode) {
    self.node = node
    current = node.backupKey.map { [$0] } ?? []
    known = current
  }

  func reload(isRotated: (SecretKey) -> Bool) -> String? {
    // A member that has started without a key file does not look for one.
    if let old = current.first, let key = node.backupKey, key.fingerprint != old.fingerprint {
      current = [key]
      known = [key] + known
    }
    return nil
  }
}
