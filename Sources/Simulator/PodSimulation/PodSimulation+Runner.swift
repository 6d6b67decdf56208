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
      pod.process?.reading = (
        tick < pod.offlineUntil ? nil : view, version, process.killTick != nil
      )
      return
    }
    var seen = PodObservation(set: reading.set, member: process.member, volume: volume)
    seen.isTerminating = reading.isTerminating
    seen.leadership = cluster(ledBy: pod).map {
      Leadership(members: $0.members, removed: $0.removed)
    }
    seen.leadership?.backup = "file:///backup"
    var next: ModelPod.Process = process
    let action: PodAction = next.machine.step(seen, now: .seconds(tick))
    if action == .wait { next.status = next.machine.status(seen, now: .seconds(tick)) }
    (next.reading, next.decision) = (nil, (action, reading.set?.record, reading.version))
    pod.process = next
    try check(action, after: seen)
  }

  private func cluster(ledBy pod: ModelPod) -> ModelCluster? {
    pod.isServing && pod.cluster?.leader == pod.directory?.volume.memberID ? pod.cluster : nil
  }

  private func check(_ action: PodAction, after seen: PodObservation) throws(Violation) {
    if case .remove(let id) = action {
      let remaining: [Leadership.Member] = seen.leadership?.members.filter { $0.id != id } ?? []
      try require(ModelCluster.hasQuorum(remaining), "removing \(id) loses the quorum")
    }
    guard let record = seen.set?.record else {
      if action == .start(.existing) { reached.insert(.startWithoutAPI) }
      return
    }
    if seen.member.replica != nil, seen.volume.generation < record.generation {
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
      pod.process?.member.isRunning = true
      pod.process?.member.isIntact = false
      pod.process?.member.isRemoved = false
    case .stop: pod.process?.member = MemberState()
    case .exit: pod.process = nil
    case .setAside: try setAside(pod)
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
    case .transferLeadership(let id):
      reached.insert(.transfer)
      cluster(ledBy: pod)?.leader = id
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
    guard expected == version, tick >= pod.offlineUntil else {
      reached.insert(.conflict)
      return
    }
    let old: SetRecord = set.record
    if record.founding != nil, record.generation != old.generation {
      note("pod \(pod.ordinal) begins generation \(record.generation)")
      let isFirst: Bool = old.generation == 0 && pods.allSatisfy { $0.cluster == nil }
      try require(isFirst || isRecoveryRequested, "a second cluster is founded without a request")
    }
    if old.outage != nil, record.outage == nil { isRecoveryRequested = false }
    (set.record, version) = (record, version + 1)
  }
}
