import MartletBase
import MartletInjection
import MartletLog
import MartletMemberFiles
import MartletRaft
import MartletRepair
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

/// The damage done to a machine's files.
enum Damage {
  case store
  case log
  /// The data directory was replaced by an older copy, and the member does not know.
  case olderCopy
  /// The member has committed entries that the others have lost.
  case secondHistory
}

/// How the files are damaged in one run.
struct DamagePlan {
  /// Whether damage may leave a single intact voter. Otherwise the intact voters are a quorum at the time.
  let isReckless: Bool
  /// Whether members only report damage, as a bug could make all of them do, although their files are intact.
  let isImaginary: Bool

  /// Nil for one seed in five.
  init?(seed: UInt64, broken: InjectedBug?) {
    var random = SeededGenerator(seed: ~seed)
    guard broken?.needsDamage != false, !random.oneIn(5) else { return nil }
    isReckless = random.oneIn(3)
    isImaginary = broken == nil ? random.oneIn(8) : broken == .setAsideWithoutOffer
  }
}

// The damage that is injected.
extension Simulation {
  func scheduleDamage() {
    later(milliseconds(100, 4000)) { [unowned self] in
      guard isFaulty else { return }
      switch random.below(10) {
      case _ where damagePlan?.isImaginary == true: try reportDamage()
      case 8: damageSameRecord()
      case 9: try putOlderFilesBack(at: randomNode)
      case 0: damageDuringFailover()
      case 1: for node in nodes where random.oneIn(2) { try damage(node) }
      case 2: if let leader { try damage(leader) }
      default: try damage(randomNode)
      }
      copyDirectory(of: randomNode)
      scheduleDamage()
    }
  }

  func mayDamage(_ node: SimulatedNode) -> Bool {
    guard isFaulty, node.isUp, !node.isPaused, node.damage.isEmpty else { return false }
    let voters = oracle.membership.voters
    let intact = nodes.count {
      $0 !== node && $0.lives > 0 && $0.isIntact && voters.contains($0.id)
    }
    let isReckless = damagePlan?.isReckless == true || voters.count == 2
    return intact > (isReckless ? 0 : voters.count / 2)
  }

  private func damage(_ node: SimulatedNode) throws {
    guard mayDamage(node), let member = node.member else { return }
    // Less knowledge than a log provides leaves a cluster of two voters unavailable in any case.
    switch random.below(oracle.membership.voters.count == 2 ? 6 : 12) {
    case 0...2: damageStore(of: node)
    case 3:
      damageStore(of: node)
      stop(node, isPowerLost: random.oneIn(2), restartAfter: milliseconds(1, 500))
    case 4:
      count(.damagedLogs)
      try member.input { $0.machine.stopForRepair(.reported("the scrub has found a damaged log")) }
    case 5, 6: try damageLog(of: member, keepsWitness: true)
    case 7, 8: try damageLog(of: member, keepsWitness: false)
    case 9: try loseDirectory(of: node)
    default: restoreOlderCopy(of: node)
    }
    if random.oneIn(3) { disturbRepair(of: node) }
  }

  private func reportDamage() throws {
    let isEverywhere: Bool = random.oneIn(3)
    for node in memberNodes where isEverywhere || random.oneIn(3) {
      guard let member = node.member, member.machine.confState.voters.count > 1 else { continue }
      try member.input { $0.machine.stopForRepair(.reported("a bug")) }
    }
  }

  /// As a bug in the storage would do.
  private func damageSameRecord() {
    let age: Int = random.below(8)
    count(.sameDamages)
    for node in nodes where mayDamage(node) { damageStore(of: node, age: age) }
  }

  /// An operator prefers the files of an earlier repair, which are intact, but old.
  private func putOlderFilesBack(at node: SimulatedNode) throws {
    guard mayDamage(node), !node.hasDiskFault else { return }
    let setAside: SetAsideFiles = node.steps.setAside
    guard let name = try setAside.names().randomElement(using: &random),
      let store = node.store(in: setAside.place(of: name)), !node.flawedStores.contains(store),
      setAside.place(of: name).hasLog
    else { return }
    if node.variant != .right, let current = node.storePath { node.flawedStores.insert(current) }
    try putBack(name, at: node)
  }

  /// Hits a member again while its repair is likely to be in progress.
  private func disturbRepair(of node: SimulatedNode) {
    later(milliseconds(20, random.oneIn(2) ? 400 : 2000)) { [unowned self] in
      guard isFaulty, node.isUp, node.repair != nil else { return }
      if random.oneIn(2) { return try damage(node) }
      if random.oneIn(3), mayDamage(node) {
        note("repair state is damaged", node)
        count(.damagedRepairStates)
        let path: String = node.steps.files.record.path
        let offset: Int = random.below(node.files.content(path)?.count ?? 1)
        node.files.flip(bit: random.below(8), of: path, at: offset)
        node.readDirectory()
      }
      stop(node, isPowerLost: random.oneIn(2), restartAfter: milliseconds(1, 100))
    }
  }

  /// Lets a follower fall behind, then damages another one and stops the leader, which has the only other copy of the latest
  /// writes if there are three members.
  private func damageDuringFailover() {
    guard let leader else { return }
    let followers = memberNodes.filter { $0 !== leader }.shuffled(using: &random)
    guard followers.count >= 2 else { return }
    let victim = followers[0]
    let lagging = followers[1...].prefix(followers.count / 2).map(\.number)
    note("followers fall behind", nil)
    network.cut { lagging.contains($0) != lagging.contains($1) }
    later(milliseconds(200, 1500)) { [unowned self] in
      network.heal()
      guard isFaulty else { return }
      stop(leader, isPowerLost: false, restartAfter: milliseconds(2000, 6000))
      try damage(victim)
      disturbRepair(of: victim)
    }
  }

  // MARK: The store

  /// Damages a record, which a read, a snapshot, the next start or the scrub will find.
  private func damageStore(of node: SimulatedNode, age: Int? = nil) {
    guard var content = node.storeContent, content.recordCount > 0 else {
      return
    }
    // Requests mostly read recent records.
    let age: Int =
      (age ?? random.below(random.oneIn(2) ? content.recordCount : 8)) % content.recordCount
    content.damageRecord(at: content.recordCount - 1 - age, bit: random.below(1 << 16))
    node.storeContent = content
    note("store is damaged", node)
    count(.damagedStores)
    node.damage.insert(.store)
    scheduleScrub(of: node)
  }

  private func scheduleScrub(of node: SimulatedNode) {
    later(milliseconds(1, 2000)) { [unowned self] in
      guard node.damage.contains(.store), !node.isRetired else { return }
      // The scrub finds the damage, unless a read has found it or a compaction has removed it.
      try node.member?.input { if (try? $0.storage.scrub()) != nil { node.damage.remove(.store) } }
      scheduleScrub(of: node)
    }
  }

  // MARK: The log

  /// Stops a member and damages a file of its log. With an exact witness, every loss must be noticed. Without one, the loss
  /// of the last sync looks like a torn write, so only damage that the log can notice is kept.
  private func damageLog(of member: SimulatedMember, keepsWitness: Bool) throws {
    let node = member.node
    let isExact = keepsWitness && !node.hasDiskFault
    let isSynced = !member.isWriting && !member.isStalled
    let last = member.queue.log.lastIndex
    stop(node, isPowerLost: !keepsWitness && random.oneIn(2), restartAfter: milliseconds(1, 500))
    let files = node.files.copy()
    let paths = try files.list(node.logPath).filter(SegmentNames.isOwn).map {
      "\(node.logPath)/\($0)"
    }
    let segments = paths.filter { $0.hasSuffix(".log") }
    if !keepsWitness, random.oneIn(2) {
      for path in paths where !segments.contains(path) { files.destroy(path) }
    }
    guard let path = segments.suffix(random.oneIn(2) ? 2 : .max).randomElement(using: &random)
    else {
      return
    }
    damageFile(path, of: files)
    guard isExact || isNoticed(in: files, of: node) else { return }
    note("log is damaged", node, isExact ? 1 : 0)
    count(.damagedLogs)
    node.files = files
    node.damage.insert(.log)
    node.lastBeforeDamage = isSynced ? last : .zero
  }

  private func damageFile(_ path: String, of files: SimulatedFileSystem) {
    let sectorBytes = 512
    let offset = random.below(files.content(path)?.count ?? 1)
    switch random.below(6) {
    case 0: files.destroy(path)
    case 1: files.truncate(path, to: offset)
    case 2, 3:
      let zeros = [UInt8](repeating: 0, count: sectorBytes << random.below(4))
      files.overwrite(path, at: offset - offset % sectorBytes, with: zeros)
    default: files.flip(bit: random.below(8), of: path, at: offset)
    }
  }

  private func isNoticed(in files: SimulatedFileSystem, of node: SimulatedNode) -> Bool {
    do throws(LogError) {
      _ = try openLog(in: files.copy(), of: node)
      return false
    } catch {
      return error.isDamage
    }
  }

  // MARK: The whole directory

  /// Removes all files. The member learns at its start that it has been part of the cluster.
  func loseDirectory(of node: SimulatedNode) throws {
    note("loses its directory", node)
    count(.lostDirectories)
    end(node, isPowerLost: false)
    node.files = SimulatedFileSystem(seed: random.next())
    node.readDirectory()
    try beginRepair(of: node, .damaged, .unknown)
  }

  /// The copy of a sole voter would elect itself, without ever hearing from another member.
  private func copyDirectory(of node: SimulatedNode) {
    guard node.isUp, node.isIntact, node.olderCopy == nil || random.oneIn(3),
      let store = node.storeContent,
      let bytes = store.metadata(StoredMetadata.appliedKey),
      (try? LogMark(decoding: bytes))?.confState.voters != [node.id]
    else { return }
    let files = node.files.copy()
    files.crash()
    files.limit(bytes: nil)
    node.olderCopy = (files, store)
  }

  /// Puts an older copy of the directory back. If no leader reveals the loss for a while, the operator reports it.
  private func restoreOlderCopy(of node: SimulatedNode) {
    guard let copy = node.olderCopy.take() else { return }
    note("gets an older copy", node)
    count(.olderCopies)
    stop(node, isPowerLost: false, restartAfter: milliseconds(1, 300))
    node.files = copy.files
    node.readDirectory()
    node.storeContent = copy.store
    node.damage = [.olderCopy]
    later(milliseconds(1000, 2000)) { [unowned self] in
      guard node.damage.contains(.olderCopy) else { return }
      end(node, isPowerLost: false)
      try beginRepair(of: node, .damaged, .unknown)
    }
  }
}

extension SimulatedMember {
  /// Lets a member with an older copy of its directory receive only the heartbeats that it can check. It cannot know of the
  /// loss before. `Simulation+Fork.swift` shows what happens if it votes.
  func receiveWithOlderCopy(_ message: RaftMessage) {
    guard message.kind == .heartbeat,
      message.logTerm > .zero || message.commit > machine.lastPosition.index
    else { return }
    // The next turn reports the error.
    try? machine.receive(message)
  }
}
