import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletFollower
import MartletInternalProto
import MartletLease
import MartletMVCC
import MartletObjectStore
import MartletProto
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

// The rules of the backup.
extension SimulatedBackup {
  /// How far a machine's wall clock can fall back.
  private static let clockJumpMilliseconds = Int64(2 * OriginPlan.offsetMillisecondsMax)

  // MARK: Requests of members

  func checkUpload(_ name: String, _ bytes: [UInt8], by writer: SimulatedNode?) {
    if writer != nil, name.hasPrefix("target-") { return }
    guard let writer, let object = BackupObject(StoredObject(name: name, bytes: bytes.count)) else {
      return simulation.fail(.backupObjects, "\(name) is no object of a member")
    }
    simulation.note("uploads", writer, object.start.rawValue, object.end.index.rawValue)
    if bucket.sent.updateValue(object, forKey: name) != nil {
      simulation.fail(.backupObjects, "\(writer.name) replaces \(name)")
    }
    if writer.variant != .right { suspectObjects.append(object) }
    let decoder = ObjectDecoder(object, keys: allKeys)
    do {
      try bytes.withUnsafeBytes { try decoder.consume($0) { try check($0, of: object) } }
      try decoder.finish()
    } catch {
      simulation.fail(.backupObjects, "\(writer.name) uploads a wrong object: \(error)")
    }
    if decoder.keyFingerprint == 0, let encryptedSince, object.end.index > encryptedSince {
      simulation.fail(
        .backupObjects,
        "\(writer.name) adds the plain object \(name) to an encrypted backup"
      )
    }
  }

  private func check(_ part: ObjectDecoder.Part, of object: BackupObject) throws(Violation) {
    guard case .entries(let entries) = part,
      let wrong = entries.first(where: { !simulation.oracle.hasCommitted($0) })
    else { return }
    throw Violation(.committedEntry, "entry \(wrong.index) of \(object.name) is not committed")
  }

  /// A later base snapshot must have been read back, and one must cover the retention period.
  func checkDeletion(_ name: String, by writer: SimulatedNode?) {
    guard let writer, let object = bucket.sent[name], plan.retention > .zero else {
      return simulation.fail(.backupPruning, "\(name) is deleted, although nothing may be")
    }
    let later: [BackupObject] = bucket.sent.values.filter {
      $0.kind == .base && $0.history == object.history && $0.end.index > object.end.index
    }
    if !later.contains(where: bucket.readBack.contains) {
      simulation.fail(
        .backupPruning,
        "\(writer.name) deletes \(name) before a later base is verified"
      )
    }
    // A period of wall-clock time cannot be kept more exactly than the clock, which may have fallen back since the decision.
    let latest: Int64 = Timestamp.now.milliseconds + Self.clockJumpMilliseconds
    if !later.contains(where: { .milliseconds(latest - $0.end.time.milliseconds) >= plan.retention }
    ) {
      simulation.fail(.backupPruning, "\(writer.name) deletes \(name) within the retention period")
    }
  }

  // MARK: Reports of members

  /// Checks the record that a member has after a turn: a state counts as verified only if its objects were read back.
  func checkRecord(of member: SimulatedMember) throws(Violation) {
    guard let record = member.machine.tables.backup else { return }
    let applied: LogIndex = member.machine.status.applied
    if record.keyFingerprint != 0 { encryptedSince = min(encryptedSince ?? applied, applied) }
    guard let verified = record.verified, let position = verified.position,
      checkedVerifications.insert(verified).inserted, let history = HistoryID(record.history)
    else { return }
    let read = BackupCatalog(history, objects: bucket.readBack.filter { $0.history == history })
    let base = LogIndex(verified.baseIndex)
    guard read.bases.contains(where: { $0.end.index == base }),
      (read.chain(after: base).last?.end.index ?? base).rawValue >= position.index
    else {
      throw Violation(.backupReport, "entry \(position.index) is verified, but was not read back")
    }
  }

  /// A leader may give up entries only if no peer provides them. There are two exceptions:
  /// - Entries beyond the buffer are dropped, because memory is bounded and clients do not wait for the backup.
  /// - An object that the target has acknowledged and then damaged or lost is a gap already. Members must release their
  ///   entries at some time, and the target can fail after that.
  func checkGap(at node: SimulatedNode) {
    guard plan.bufferBytes == BackupPlan.ampleBufferBytes, let member = node.member,
      let archiver = member.archiver
    else { return }
    let end = archiver.store.listedEnd
    let peers = member.machine.confState
    guard !damagedEnds.contains(end) else { return }
    for peer in simulation.nodes where (peers.voters + peers.learners).contains(peer.id) {
      guard let other = peer.member?.machine, other.isFitForBackup, other.hasEntries(after: end),
        !archiver.unhelpfulPeers.contains(peer.id), !peer.isPaused,
        !simulation.network.isCut(from: node, to: peer)
      else { continue }
      simulation.fail(
        .backupGap,
        "\(node.name) leaves a gap after \(end), although \(peer.name) can fill it"
      )
    }
  }

  /// The objects of a member with other data have other hashes, exactly like those of another cluster, and must not be continued.
  func checkNewHistory(at node: SimulatedNode, _ object: String) {
    guard simulation.counts[.wrongMembers] == 0 else { return }
    simulation.fail(.backupGap, "\(node.name) takes \(object) for the object of another cluster")
  }

  // MARK: Restores

  /// The leader's report, if it says that the current state can be restored, and a verification since the faults supports that.
  private var completeReport: Martletpb.BackupReport? {
    guard let report = simulation.leader?.member?.archiver?.report, report.failure.isEmpty,
      !report.needsBase, report.latest?.revision == simulation.oracle.model.current,
      report.verification?.doubt == "",
      report.verification?.last?.position?.index ?? 0 > appliedAtHealing
    else { return nil }
    return report
  }

  /// Whether the backup and the standby have all revisions.
  var isAtRest: Bool {
    guard let machine = simulation.leader?.member?.machine else { return false }
    return restore == nil && completeReport != nil && isStandbyCurrent(machine.tables.history)
  }

  var summary: String {
    "backup: \(simulation.leader?.member?.archiver?.report.map { "\($0)" } ?? "none"); "
      + "standby: \(standby?.member?.follower?.status.current.failure ?? "no failure")"
  }

  /// Restores the latest state while the faults last. That may fail, but must not give a wrong result.
  func beginRestore() {
    guard restore == nil, let history = simulation.leader?.member?.machine.tables.history else {
      return
    }
    beginRestore(of: history, keys: allKeys) { [unowned self] result in
      if case .success = result { simulation.count(.restores) }
    }
  }

  /// Checks what the leader reports at the end: the newest key suffices to restore the current revision.
  func beginFinalRestore() {
    guard let history = simulation.leader?.member?.machine.tables.history else { return }
    let current = Revision(simulation.oracle.model.current)
    // Wrong data shows only in a comparison: with another member, which raises an alarm, or with a rebuilt store, for which
    // the leader may lack the space. Objects from before an alarm are never excused.
    let verified: Martletpb.BackupVerification? = completeReport?.verification?.last
    let alarm: UInt64 = simulation.leader?.member?.machine.tables.backup?.suspectIndex ?? 0
    if let verified, verified.baseIndex < alarm {
      simulation.fail(.backupReport, "a base snapshot from before the alarm at \(alarm) is in use")
    }
    let isUnnoticeable: Bool =
      verified?.limitation != ""
      && suspectObjects.contains { $0.end.index.rawValue >= verified?.baseIndex ?? 0 }
    beginRestore(of: history, keys: Array(allKeys.prefix(1))) { [unowned self] result in
      guard (try? result.get()) ?? Revision(0) < current else { return simulation.count(.restores) }
      guard !isUnnoticeable else { return }
      simulation.fail(
        .backupReport,
        "revision \(current) is reported as restorable, but gives \(result)"
      )
    }
  }

  private func beginRestore(
    of history: HistoryID,
    keys: [SecretKey],
    then report: @escaping (Result<Revision, any Error>) -> Void
  ) {
    let process = SimulatedProcess(simulation, on: workstation)
    let store = SimulatedObjectStore(self, in: process)
    restore = process
    process.enter {
      _ = process.startThread { [unowned self] in
        let result = Result<Revision, any Error> {
          let location = BackupLocation(try ObjectStoreURL(store.url), history)
          let source = BackupSource(location, in: store, keys: keys, memory: .unlimited)
          let replay = try PointRestore(from: source, until: nil)
            .run(makeFile: { MemoryStorage() }, progress: { _, _, _ in })
          try replay.waitForFlush()
          checkContent(
            of: replay.store,
            leaseCount: replay.tables.leases.count,
            at: replay.position.index,
            "a restored store"
          )
          return replay.position.revision
        }
        guard !process.hasEnded else { return }
        report(result)
        simulation.later(0) { [unowned self] in restore = nil }
      }
    }
  }

  /// Checks that `store` has exactly the keys, values and number of leases that the cluster has had after the entry at `index`.
  func checkContent(of store: Store, leaseCount: Int, at index: LogIndex, _ subject: String) {
    let allKeys = Etcdserverpb.RangeRequest(key: [0], rangeEnd: [0])
    if case .message(let bytes)? = try? store.outcome(of: allKeys, reader: store.makeReader()),
      let response = try? Etcdserverpb.RangeResponse(decoding: bytes),
      response.kvs == simulation.oracle.pairs(at: index),
      leaseCount == simulation.oracle.leaseCounts[Int(index.rawValue)]
    {
      return
    }
    simulation.fail(.restoredState, "\(subject) differs from the cluster's at entry \(index)")
  }
}
