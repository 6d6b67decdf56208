import MartletBase
import MartletPodRules

// Takes the place of `PodRunner`, and checks each decision.
extension PodSimulation {
  func advanceRunner(of pod: ModelPod) throws(Violation) {
    guard let process = pod.process, let volume = pod.directory?.volume else { return }
    if let (action, record, version) = process.decision {
      pod.process?.decision = nil
      return try perform(action, in: pod, record, version)
    }
    guard let reading = process.reading else {
      var view: SetView = set
      view.retainedClaims = pods.dropFirst(set.replicas).filter { $0.directory != nil }.map(
        \.ordinal
      )
      let isReached: Bool = reachesAPI(pod)
      pod.process?.reading = (
        isReached ? view : nil, version, process.killTick != nil
      )
      return
    }
    var seen = PodObservation(set: reading.set, member: process.member, volume: volume)
    seen.isTerminating = reading.isTerminating
    seen.leadership = cluster(ledBy: pod).map {
      Leadership(members: $0.members, removed: $0.removed)
    }
    seen.leadership?.backup = set.isEphemeral ? "" : "file:///backup"
    if tick >= pod.isolatedUntil {
      let peers: [PodVolume] = pods.filter { $0.process != nil && tick >= $0.isolatedUntil }
        .compactMap { $0.directory?.volume }
      seen.peerGeneration =
        peers.filter { $0.hasData && !$0.isCopy && $0.installation == volume.installation }.map(
          \.generation
        ).max() ?? 0
    }
    var next: ModelPod.Process = process
    let action: PodAction = next.machine.step(seen, now: .seconds(tick))
    if action == .wait { next.status = next.machine.status(seen, now: .seconds(tick)) }
    next.reading = nil
    next.decision = (action, reading.set?.record, reading.version)
    pod.process = next
    if let isFenced = next.machine.isFenced { pod.directory?.volume.isFenced = isFenced }
    try require(next.machine.findFault() == nil, next.machine.findFault() ?? "")
    try check(action, after: seen)
    try checkExit(action, after: seen, of: pod)
    if case .save(let record) = action { try checkClaim(in: record, after: seen, of: pod) }
  }

  /// A pod that has never read the API knows only the default grace period.
  private func checkExit(
    _ action: PodAction,
    after seen: PodObservation,
    of pod: ModelPod
  ) throws(Violation) {
    guard seen.isTerminating, seen.set == nil, seen.member.replica != nil,
      set.isLeaving(pod.ordinal),
      let killTick = pod.process?.killTick, tick < killTick - Self.graceTicks + 20
    else { return }
    reached.insert(.throttledDeparture)
    try require(action != .exit, "a member that must leave exits while it has time")
  }

  private func checkClaim(
    in record: SetRecord,
    after seen: PodObservation,
    of pod: ModelPod
  ) throws(Violation) {
    guard let old = seen.set, let founding = record.founding,
      record.generation != old.record.generation
    else { return }
    let hasPassed: Bool = if case .passed? = seen.member.trial { true } else { false }
    try require(
      hasPassed || old.record.generation == 0 || set.isEphemeral,
      "members are fenced before the checks"
    )
    guard founding.source == .copy else { return }
    for other in pods.prefix(old.replicas)
    where old.record.outage?.responses[other.ordinal] != .unusable {
      try require(
        other.directory?.lastIndex ?? 0 <= pod.directory?.lastIndex ?? 0,
        "an older copy is chosen"
      )
    }
  }

  private func cluster(ledBy pod: ModelPod) -> ModelCluster? {
    pod.isServing && pod.cluster?.leader == pod.directory?.volume.memberID ? pod.cluster : nil
  }

  private func check(_ action: PodAction, after seen: PodObservation) throws(Violation) {
    try require(tick >= quietUntil || action != .stop, "an outdated record stops a member")
    if case .remove(let id) = action {
      try require(tick >= quietUntil, "an outdated record removes a member")
      let remaining: [Leadership.Member] = seen.leadership?.members.filter { $0.id != id } ?? []
      try require(ModelCluster.hasQuorum(remaining), "removing \(id) loses the quorum")
    }
    guard let record = seen.set?.record else {
      if action == .start(.existing) { reached.insert(.startWithoutAPI) }
      if seen.member.replica != nil, seen.volume.generation < seen.peerGeneration {
        reached.insert(.fencingByPeer)
        try require([.stop, .exit].contains(action), "a dropped member serves without the API")
      }
      return
    }
    if seen.member.replica != nil, seen.volume.generation < record.generation,
      seen.volume.installation == record.installation
    {
      reached.insert(.fencing)
      try require([.stop, .exit].contains(action), "a superseded member keeps running")
    }
  }

  private func perform(
    _ action: PodAction,
    in pod: ModelPod,
    _ record: SetRecord?,
    _ version: Int
  ) throws(Violation) {
    switch action {
    case .wait: return
    case .save(let next): return try save(next, replacing: version, by: pod)
    case .start(let how):
      pod.process?.start = how
      pod.process?.installation = record?.installation
      pod.process?.member.isRunning = true
      pod.process?.member.isIntact = false
      pod.process?.member.isRemoved = false
      pod.process?.member.trial = nil
    case .stop: pod.process?.member = MemberState()
    case .exit: pod.process = nil
    case .setAside: try setAside(pod)
    case .replaceCopy: replaceCopy(in: pod)
    case .markAsLeft: pod.directory?.volume.hasLeft = true
    case .admit(let ordinal, let id):
      guard let cluster = cluster(ledBy: pod), var record, !cluster.removed.contains(id) else {
        return
      }
      if cluster.index(of: id) == nil {
        // A real cluster rejects a second member with the same URL.
        guard !cluster.members.contains(where: { $0.ordinal == ordinal }) else { return }
        cluster.members.append(.init(id: id, ordinal: ordinal))
      }
      record.verdicts[ordinal] = .admitted(token: "\(clusters.firstIndex { $0 === cluster } ?? 0)")
      try save(record, replacing: version, by: pod)
    case .remove(let id):
      guard let cluster = cluster(ledBy: pod), let index = cluster.index(of: id) else { return }
      reached.insert(
        cluster.members.remove(at: index).ordinal ?? 0 < set.replicas ? .replacement : .departure
      )
      cluster.removed.insert(id)
    case .transferLeadership(let ids):
      reached.insert(.transfer)
      cluster(ledBy: pod)?.leader = random.pick(ids)
    }
    note("pod \(pod.ordinal): \(action)")
  }

  private func setAside(_ pod: ModelPod) throws(Violation) {
    guard let directory = pod.directory else { return }
    if let cluster = directory.cluster {
      reached.insert(.setAside)
      try require(
        directory.volume.generation < set.record.generation
          || cluster.index(of: directory.volume.memberID) == nil,
        "the data of a current member is set aside"
      )
      pod.setAside.append(directory)
    }
    pod.directory = emptyDirectory()
    pod.process?.member = MemberState()
  }

  private func save(
    _ record: SetRecord,
    replacing expected: Int,
    by pod: ModelPod
  ) throws(Violation) {
    guard expected == version, reachesAPI(pod) else {
      reached.insert(.conflict)
      return
    }
    let old: SetRecord = set.record
    if record.founding != nil, record.generation != old.generation {
      note("pod \(pod.ordinal) begins generation \(record.generation)")
      let isFirst: Bool = old.generation == 0 && pods.allSatisfy { $0.cluster == nil }
      let isCopy: Bool = record.founding?.source == .copy && set.recovery == "copy"
      let isAllLost: Bool =
        set.isEphemeral
        && pods.allSatisfy {
          $0.cluster == nil || $0.process?.killTick != nil || $0.ordinal >= set.replicas
        }
      if isAllLost, !isFirst, !isRecoveryRequested { reached.insert(.ephemeralStart) }
      try require(
        isFirst || isCopy || isAllLost || isRecoveryRequested,
        "a second cluster is founded without a request"
      )
    }
    if old.outage != nil, record.outage == nil { isRecoveryRequested = false }
    history.append(old)
    set.record = record
    version += 1
  }
}
