import MartletBase
import MartletInjection
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletSimulatedDisks

/// Which data a member has: the right one, or what a fault has made of it on some member.
///
/// The fault changes only the member's HashKV, and mostly the stored hash of its state, so that responses can still be compared with the model. To the members, that is
/// the same as wrong data. The variant is stored beside the hash, and therefore travels with snapshots and copies of a directory.
struct Variant: Hashable {
  static let right = Variant(bytes: [])
  private static let metadataKey = "simulation.variant"

  private static let faultBytes: Int = 8

  /// Identifies the last fault, and then the last one that has affected the entries, if any.
  private let bytes: [UInt8]

  /// Equal for the variants that a comparison of entries cannot tell apart.
  var ofEntries: Variant { Variant(bytes: Array(bytes.dropFirst(Self.faultBytes))) }

  static func of(_ content: MemoryDisk.Content?) -> Variant {
    Variant(bytes: content?.metadata(metadataKey) ?? [])
  }

  /// Makes `content` a variant of its own. Unless it `affectsEntries`, only a comparison of the stores finds it.
  static func create(
    in content: inout MemoryDisk.Content,
    affectsEntries: Bool,
    _ random: inout SeededGenerator
  ) {
    let bytes = withUnsafeBytes(of: random.next().littleEndian) { [UInt8]($0) }
    content.setMetadata(metadataKey, bytes + (affectsEntries ? bytes : of(content).ofEntries.bytes))
    if affectsEntries { content.setMetadata(StateHash.metadataKey, Array(bytes.prefix(4))) }
  }

  /// The HashKV of this variant where the right data has `hash`.
  func storeHash(insteadOf hash: UInt32) -> UInt32 { bytes.reduce(hash) { $0 &* 31 &+ UInt32($1) } }
}

/// What a run knows about the differences between members.
struct MismatchRecord {
  /// Whether members get wrong data in this run.
  let hasFaults: Bool
  /// The data that may outvote other data, for each subject: the right one, one that an operator has kept, and one that all voters
  /// have had at once. No comparison can do better than the last: it looks exactly like right data on all voters.
  var legitimate: [HashPoll.Subject: Set<Variant>] = [.entries: [.right], .stores: [.right]]
  /// The members that were outvoted, or had a side in an undecided mismatch. Only they may stop because of their data.
  var suspects: Set<MemberID> = []
  /// Whether leaders compare the stores regularly, and the data behind each result of HashKV.
  let comparesStores: Bool
  var storeHashes: [UInt64: Variant] = [:]
  /// The data of each member's last snapshot.
  var installed: [MemberID: Variant] = [:]

  init(seed: UInt64, broken: InjectedBug?, canRepair: Bool) {
    var random = SeededGenerator(seed: seed ^ 0xD1FF << 48)
    hasFaults = canRepair && (broken?.needsWrongData ?? random.oneIn(3))
    comparesStores = broken == nil && random.oneIn(hasFaults ? 2 : 4)
  }
}

// Members with wrong data, the checks of the verdicts about them, and the operator who decides when no majority can.
extension Simulation {
  func scheduleWrongData() {
    later(milliseconds(1000, 8000)) { [unowned self] in
      guard isFaulty else { return }
      try falsify((random.oneIn(2) ? leader : nil) ?? randomNode)
      scheduleWrongData()
    }
  }

  private func falsify(_ node: SimulatedNode) throws {
    guard node.isUp, node.isIntact, var content = node.storeContent,
      content.metadata(StateHash.metadataKey) != nil
    else { return }
    stop(node, isPowerLost: false, restartAfter: milliseconds(1, 50))
    Variant.create(
      in: &content,
      affectsEntries: !mismatches.comparesStores || random.oneIn(2),
      &random
    )
    node.storeContent = content
    note("gets wrong data", node)
    count(.wrongMembers)
    // Without this witness, there may be no majority for a while, or a copy of the wrong data in its place.
    let witness = randomNode
    guard witness !== node, random.oneIn(2) else { return }
    if random.oneIn(2), mayDamage(witness) { return try loseDirectory(of: witness) }
    stop(witness, isPowerLost: false, restartAfter: milliseconds(4000, 10_000))
  }

  // MARK: Checks

  /// Notes whether all of `voters` have the same wrong data.
  func noteAgreement(among voters: [MemberID]) {
    guard counts[.wrongMembers] > 0 else { return }
    let variants: [Variant] = nodes.filter { voters.contains($0.id) }.map(\.variant)
    guard let first = variants.first, first != .right else { return }
    if variants.allSatisfy({ $0 == first }) { accept(first, for: .stores) }
    if variants.allSatisfy({ $0.ofEntries == first.ofEntries }) {
      accept(first.ofEntries, for: .entries)
    }
  }

  private func accept(_ variant: Variant, for subject: HashPoll.Subject) {
    mismatches.legitimate[subject]?.insert(variant)
  }

  fileprivate func isLegitimate(_ variant: Variant?) -> Bool {
    variant.map { mismatches.legitimate[.stores]?.contains($0) == true } ?? false
  }

  /// Whether more than half of `voters` had legitimate data in a poll, and `loser` had other data.
  private func isOutvoted(
    _ loser: MemberID,
    in report: Etcdserverpb.CorruptionReport,
    by voters: [MemberID]
  ) -> Bool {
    let lost: UInt64? = report.hashes.first { $0.memberID == loser.rawValue }?.hash
    let known: [UInt64?] = (mismatches.legitimate[.entries] ?? []).map {
      oracle.fullHashes[$0]?[report.index]
    }
    let winners = report.hashes.filter { vote in
      guard vote.hash != lost, voters.contains(MemberID(vote.memberID)) else { return false }
      return report.index > 0
        ? known.contains(vote.hash) : isLegitimate(mismatches.storeHashes[vote.hash])
    }
    return winners.count > voters.count / 2
      || winners.contains { $0.memberID == report.keptMemberID }
  }

  /// Checks that a verdict raises no alarm without a difference, and that only legitimate data outvotes a member.
  func check(
    _ actions: [HashArbiter.Action],
    of member: SimulatedMember,
    in cluster: HashArbiter.Cluster
  ) throws(Violation) {
    if let fault = member.arbiter.findFault() { throw Violation(.internalState, fault) }
    noteAgreement(among: cluster.voters)
    for action in actions {
      switch action {
      case .logMismatch(let report) where counts[.wrongMembers] + counts[.forks] == 0:
        throw Violation(.verdict, "\(member.node.name) finds a mismatch in equal data: \(report)")
      case .raise(let id, let report):
        guard let node = nodes.first(where: { $0.id == id }) else {
          note("finds no majority", member.node, report.index)
          count(.undecidedMismatches)
          mismatches.suspects.formUnion(report.hashes.map { MemberID($0.memberID) })
          continue
        }
        note("outvotes", member.node, report.index, to: node)
        count(.outvotedMembers)
        mismatches.suspects.insert(id)
        if report.index == 0 { count(.outvotedStores) }
        guard isOutvoted(id, in: report, by: cluster.voters) else {
          throw Violation(.verdict, "\(node.name) is outvoted by wrong data: \(report)")
        }
      default: break
      }
    }
  }

  /// Whether all members have the same data, and no alarm says otherwise.
  var membersAgree: Bool { oracle.corrupt.isEmpty && Set(memberNodes.map(\.variant)).count <= 1 }

  // MARK: The operator

  /// Keeps the leader's data while an alarm stays raised that the members cannot resolve by themselves. The operator mostly knows
  /// which data is right, and then first moves the leadership there.
  func scheduleOperator() {
    later(milliseconds(4000, 6000)) { [unowned self] in
      scheduleOperator()
      guard !oracle.corrupt.isEmpty else { return }
      try leader?.member?.input { [unowned self] member in
        let voters = member.machine.confState.voters
        if member.node.variant != .right, !random.oneIn(8),
          let right = nodes.first(where: { voters.contains($0.id) && $0.variant == .right })
        {
          member.review(.requested(right.id))
          return
        }
        member.tasks.start { [unowned self] in await keepData(of: member) }
      }
    }
  }

  private func keepData(of member: SimulatedMember) async {
    let host = SimulatedHost(member: member)
    guard await host.waitUntilUpToDate() else { return }
    var polls: [HashPoll] = []
    for subject in member.arbiter.subjectsToResolve {
      let poll: HashPoll? =
        subject == .entries
        ? await EntryComparison(host).pollAll()
        : await StoreComparison(host, hashes: host).poll(isForOperator: true)
      guard let poll else { return }
      polls.append(poll)
    }
    host.arbitrate { arbiter, cluster, now in
      // A leader pursues the mismatch that is recorded with an alarm, so a majority needs no operator.
      let hasMajority = polls.allSatisfy { $0.trustedHash(among: cluster.voters) != nil }
      guard cluster.isLeader, cluster.recorded == nil || !hasMajority,
        let actions = try? arbiter.keep(member.node.id, polls, in: cluster, now: now)
      else { return [] }
      note("is kept by the operator", member.node)
      count(.operatorChoices)
      accept(member.node.variant, for: .stores)
      accept(member.node.variant.ofEntries, for: .entries)
      return actions
    }
  }
}

extension SimulatedNode {
  var variant: Variant { Variant.of(storeContent) }
}

extension SimulatedMember {
  /// Responds to `HashAtIndex`, and checks the response.
  func respond(
    to request: Martletpb.HashAtIndexRequest
  ) throws(Violation) -> Martletpb.HashAtIndexResponse? {
    let wasCopy: Bool = machine.sourceIndex != nil
    guard let response = machine.respond(to: request) else { return nil }
    simulation.noteAgreement(among: machine.confState.voters)
    if wasCopy, machine.sourceIndex == nil {
      simulation.count(.confirmedCopies)
      if node.variant == simulation.mismatches.installed[node.id],
        !simulation.isLegitimate(node.variant)
      {
        throw Violation(.verdict, "\(node.name) gets a vote for its copy of wrong data")
      }
    }
    if response.isKnown, response.index > 0, !node.hasSecondHistory {
      simulation.count(.comparedHashes)
      let hash = StateHash(index: LogIndex(response.index), hash: response.hash)
      try simulation.oracle.check(hash, of: node)
    }
    return response
  }
}
