import Logging
import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletInternalProto
import MartletProto
import MartletReplica

/// The continuous backup of a run: its target and keys, the members' archivers, the standby, and the faults of all of them.
final class SimulatedBackup {
  unowned let simulation: Simulation
  let plan: BackupPlan
  let bucket = SimulatedBucket()
  /// The machine of the standby, which is no member of the cluster.
  var standby: SimulatedNode?
  /// The history that it follows, and whether it has installed an encrypted base snapshot.
  var standbyRecord: (history: HistoryID, requiresEncryption: Bool)?
  var standbyBase = LogIndex.zero
  /// The machine on which an operator restores the backup, and that process while it runs.
  let workstation: SimulatedNode
  var restore: SimulatedProcess?

  /// The keys that the operator has made, the newest first.
  private(set) var allKeys: [SecretKey] = []
  /// The first index at which a member has had a record of the backup with a key.
  var encryptedSince: LogIndex?
  /// The number of entries that were applied when the faults ended.
  private(set) var appliedAtHealing: UInt64 = .max

  /// The objects that members with wrong data have uploaded.
  var suspectObjects: [BackupObject] = []
  /// The last indexes of the objects that the target has damaged or lost.
  var damagedEnds: Set<LogIndex> = []
  var checkedVerifications: Set<Martletpb.BackupVerification> = []

  init(_ plan: BackupPlan, in simulation: Simulation) {
    self.plan = plan
    self.simulation = simulation
    workstation = SimulatedNode(number: 98, id: .none, isJoiner: false, &simulation.random)
    if plan.encryption == .incomplete || plan.encryption == .rotated { makeKey() }
  }

  /// Call it after a member's files are opened, and before its first turn.
  func start(_ member: SimulatedMember) throws {
    let node: SimulatedNode = member.node
    guard node !== standby else { return try startFollower(of: member) }
    let lacksKey: Bool = plan.encryption == .incomplete && node.number == 1 && simulation.isFaulty
    node.backupKey = lacksKey ? nil : allKeys.first
    member.machine.holdLogForBackup(bytesMax: plan.bufferBytes)
    member.archiver = try SimulatedArchiver(self, of: member, after: .zero)
    if simulation.isFaulty, simulation.random.oneIn(4) { delayMount(at: member) }
  }

  /// The member starts before the target's file system is mounted.
  private func delayMount(at member: SimulatedMember) {
    guard let record = member.machine.tables.backup, record.targetMark != 0, record.verified != nil,
      let store = member.archiver?.store
    else { return }
    simulation.note("target is not mounted", member.node)
    store.hiddenHistory = HistoryID(record.history)
    member.later(simulation.milliseconds(300, 10_000)) { _ in store.hiddenHistory = nil }
  }

  func tearDown() {
    restore.take()?.end()
    standby?.deferred.removeAll()
    standby?.member.take()?.tearDown()
  }

  // MARK: Faults

  func scheduleFault() {
    simulation.later(simulation.milliseconds(100, 3000)) { [unowned self] in
      guard simulation.isFaulty else { return }
      try injectFault()
      scheduleFault()
    }
  }

  private func injectFault() throws {
    switch simulation.random.below(12) {
    case 0, 1: disturbTarget("target is down") { $0.failsOneIn = 1 }
    case 2: disturbTarget("target is flaky") { $0.failsOneIn = 3 }
    case 3: disturbTarget("target is slow") { $0.delayMillisecondsMax = 3000 }
    case 4 where plan.isTargetUnreliable: disturbTarget("target lists late") { $0.listsLate = true }
    case 5 where plan.isTargetUnreliable, 6 where plan.isTargetUnreliable: damageObject()
    case 7: changeKey()
    case 9: beginRestore()
    default: try disturbStandby()
    }
  }

  private func disturbTarget(_ fault: StaticString, _ change: (SimulatedBucket) -> Void) {
    simulation.note(fault, nil)
    change(bucket)
    simulation.later(simulation.milliseconds(300, 10_000)) { [bucket] in bucket.heal() }
  }

  private func damageObject() {
    let names: [String] = bucket.objects.keys.filter { bucket.sent[$0] != nil }.sorted()
    let isRecent: Bool = simulation.random.oneIn(2)
    guard let name = names.suffix(isRecent ? 2 : .max).randomElement(using: &simulation.random),
      var object = bucket.objects.removeValue(forKey: name)
    else { return }
    simulation.note("object is damaged", nil, bucket.sent[name]?.end.index.rawValue ?? 0)
    simulation.count(.damagedObjects)
    damagedEnds.insert(bucket.sent[name]?.end.index ?? .zero)
    guard !object.isDamaged, !simulation.random.oneIn(3) else { return }
    let offset: Int = simulation.random.below(object.bytes.count)
    if simulation.random.oneIn(2) {
      object.bytes[offset] ^= 1
    } else {
      object.bytes.removeSubrange(offset...)
    }
    object.isDamaged = true
    bucket.objects[name] = object
  }

  private func makeKey() {
    if let key = BackupPlan.key(after: allKeys.count) { allKeys.insert(key, at: 0) }
  }

  private func changeKey() {
    if plan.encryption == .introduced, allKeys.isEmpty { return makeKey() }
    guard plan.encryption == .rotated else { return }
    simulation.note("key is rotated", nil)
    simulation.count(.rotatedKeys)
    makeKey()
    for node in simulation.nodes {
      simulation.later(simulation.milliseconds(0, 3000)) { [unowned self] in
        node.backupKey = allKeys.first
      }
    }
  }

  /// Follows a change of the settings after a moment, as `BackupSwitch` does. Half of them concern the backup.
  func followSettings(at member: SimulatedMember) {
    let version: UInt64 = member.machine.tables.settings.version
    guard let archiver = member.archiver, archiver.settingsVersion != version else { return }
    archiver.settingsVersion = version
    member.later(simulation.milliseconds(0, 500)) { [unowned self] member in
      guard !member.isStopping else { return }
      guard simulation.random.oneIn(2) else { return member.archiver?.confirmSettings() ?? () }
      simulation.note("replaces its archiver", member.node)
      member.archiver?.tearDown()
      member.archiver = try SimulatedArchiver(
        self,
        of: member,
        after: member.machine.position.index
      )
    }
  }

  /// The operator also restarts the members that lack the key.
  func heal() {
    bucket.heal()
    appliedAtHealing = simulation.oracle.applied
    for node in simulation.nodes where !allKeys.isEmpty {
      guard node.member?.archiver?.keys.current.isEmpty == true else { continue }
      simulation.stop(node, isPowerLost: false, restartAfter: 1_000_000)
    }
  }

  // MARK: Log lines

  /// The archiver and the follower report their rare states only in their logs.
  func makeLogger(for node: SimulatedNode) -> Logger {
    Logger(label: node.name) { _ in
      LogObserver { [unowned self] in observe($0, metadata: $1, of: node) }
    }
  }

  private static let loggedStates: [(text: StaticString, counter: Simulation.Counter)] = [
    ("uploaded a base snapshot", .uploadedBases),
    ("verified the backup", .verifications),
    ("the verification of the backup has failed", .failedVerifications),
    ("pruning the backup", .prunings),
    ("fetched the entries that the backup lacks", .backfills),
    ("the backup has a gap", .backupGaps),
    ("the backup contains changes that this cluster has not made", .newHistories),
    ("continuing from a later base snapshot", .skippedSegments),
  ]

  private func observe(_ line: String, metadata: Logger.Metadata, of node: SimulatedNode) {
    guard let state = Self.loggedStates.first(where: { line.hasPrefix("\($0.text)") }) else {
      return
    }
    simulation.note(state.text, node)
    simulation.count(state.counter)
    if state.counter == .backupGaps { checkGap(at: node) }
    if state.counter == .newHistories { checkNewHistory(at: node, "\(metadata["object"] ?? "")") }
  }
}

/// It is used only on the simulation's thread.
private struct LogObserver: LogHandler, @unchecked Sendable {
  var metadata: Logger.Metadata = [:]
  var logLevel: Logger.Level = .info
  let observe: (String, Logger.Metadata) -> Void

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) { observe("\(event.message)", event.metadata ?? [:]) }
}
