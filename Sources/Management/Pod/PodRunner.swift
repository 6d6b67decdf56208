package import Logging
import MartletBase
import MartletConfiguration
import MartletFiles
import MartletFlags
import MartletMember
import MartletPodRules
package import MartletTelemetry
import MartletThreads

/// Observes the StatefulSet, the member and the volume of a pod, and carries out the decisions of its `PodMachine`.
package actor PodRunner {
  private let command: PodCommand
  private let logger: Logger
  private let api: KubernetesAPI
  private let files: VolumeFiles
  private let member: PodMember
  private let publisher: StatusPublisher
  private let keeper: ClientSecretKeeper
  private let generations: PeerGenerations
  private let began: ContinuousClock.Instant = .now

  private var machine: PodMachine
  private var isTerminating = false
  /// The volume while its member serves. It does not change then, so a hung disk does not block this loop.
  private var servingVolume: PodVolume?
  /// The last token for each pod. Saving the record may take several attempts.
  private var tokens: [Int: (member: MemberID, text: String)] = [:]
  private let tasks: FailingTasks

  private static let readTask: String = "reading the StatefulSet and its state"
  private static let stepTask: String = "taking the pod's next step"
  private static let fenceTask: String = "updating the file FENCED on the volume"

  /// The time between two readings of the API by a pod that does not serve, by a leader, and by a follower.
  private static let waitingInterval: Duration = .seconds(1)
  private static let leaderInterval: Duration = .seconds(2)
  private static let followerInterval: Duration = .seconds(10)
  /// How soon a change of the member is noticed.
  private static let tick: Duration = .milliseconds(200)

  /// Serves the probes from now on.
  package init(_ command: PodCommand, logger: Logger, levelControl: LogLevelControl) async throws {
    let identity: PodIdentity = command.identity
    self.command = command
    self.logger = logger
    api = try KubernetesAPI(
      serviceAccountDirectory: command.flags["service-account-dir"],
      environment: command.environment
    )
    files = command.files
    generations = PeerGenerations(identity: identity, port: command.ports.probe)
    member = PodMember(logger: logger, levelControl: levelControl)
    tasks = FailingTasks(logger, firstLevel: .warning)
    publisher = StatusPublisher(pod: identity.name, api: api, tasks: tasks, logger: logger)
    keeper = ClientSecretKeeper(
      command: command,
      api: api,
      member: member,
      tasks: tasks,
      logger: logger
    )
    machine = PodMachine(
      setName: identity.setName,
      ordinal: identity.ordinal,
      quorumTimeout: command.quorumTimeout,
      random: SeededGenerator(seed: .random(in: 0 ... .max))
    )
    try files.checkPlace()
    let probes = ProbeServer(generations: generations) { [member, publisher, keeper] in
      if await member.isReady(), !keeper.delaysReadiness { return nil }
      let status: PodStatus = publisher.current
      // Probes need no authentication, and the cause of a failure may name a backup's URL.
      return status.isServing || status.reason == .failed
        ? "The member is not ready." : status.message
    }
    try await probes.listen(host: "0.0.0.0", port: command.ports.probe)
  }

  /// Makes `run` return, if the set was scaled down only after the member's removal.
  package func terminate() {
    isTerminating = true
    machine.termination.begin(at: .now - began)
  }

  package func run() async {
    let jobs = BackgroundJobs()
    jobs.start([
      publisher.run,
      keeper.run,
      PodCredentials(command: command, member: member, keeper: keeper, tasks: tasks).run,
    ])
    defer { jobs.cancel() }
    while true {
      let before: WakeConditions = wakeConditions
      do {
        let action: PodAction = try await step()
        tasks.note(Self.stepTask, nil)
        if action == .exit { break }
        if action != .wait { continue }
      } catch let refusal as KubernetesAPI.Refusal where refusal.isConflict {
        _ = await Task.pause(for: Self.tick * Double.random(in: 0...1))
        continue
      } catch {
        tasks.note(Self.stepTask, "\(error)")
        let isTemporary: Bool = KubernetesAPI.isTemporary(error)
        if !member.hasClients,
          machine.termination.givesUp(isFailureTemporary: isTemporary, now: .now - began)
        {
          break
        }
        if !member.state.isRunning, !isTemporary {
          publisher.publish(PodStatus(.failed, "The pod cannot continue: \(error)"))
        }
      }
      await pause(while: before)
    }
    // Until it has clients, a member's files are safe whenever the process ends.
    if member.hasClients { await member.stop() }
  }

  // MARK: Waiting

  /// The local facts whose change ends a pause.
  private typealias WakeConditions = (member: MemberState, isLeader: Bool, isTerminating: Bool)

  private var wakeConditions: WakeConditions { (member.state, member.isLeader, isTerminating) }

  private func pause(while before: WakeConditions) async {
    let isSettled: Bool =
      before.member.isServing && !before.isTerminating && tasks.cause(of: Self.stepTask) == nil
    // A leader must delete an outage before the other pods believe in it.
    let interval: Duration =
      isSettled && !before.isLeader
      ? Self.followerInterval
      : min(isSettled ? Self.leaderInterval : Self.waitingInterval, command.quorumTimeout / 8)
    let deadline: ContinuousClock.Instant = .now + interval
    while await Task.pause(for: Self.tick), .now < deadline, wakeConditions == before {}
  }

  // MARK: One step

  private func step() async throws -> PodAction {
    // Before the set is read: an earlier number of replicas would not explain the signal.
    let isTerminating: Bool = isTerminating
    let (set, isFailureTemporary) = await readSet()
    let state: MemberState = member.state
    var seen = PodObservation(
      set: set?.view,
      member: state,
      volume: try await readVolume(of: state)
    )
    // A pod that is about to exit must not wait for a quorum whose members are exiting too.
    let mayLead: Bool =
      set.map { !isTerminating || $0.view.isLeaving(command.identity.ordinal) } ?? false
    let leader: OpenMember? = mayLead && state.isServing ? await member.confirmedLeader() : nil
    seen.leadership = leader?.leadership
    seen.isTerminating = isTerminating
    seen.isFailureTemporary = isFailureTemporary
    generations.announce(seen.volume)
    if set == nil, !isTerminating, seen.volume.hasData {
      seen.peerGeneration = await generations.latest()
    }
    let now: Duration = .now - began
    let action: PodAction = machine.step(seen, now: now)
    if action == .wait || state.isServing {
      let cause: String? = state.isRunning ? nil : tasks.cause(of: Self.readTask)
      var status: PodStatus =
        cause.map { PodStatus(.failed, "The pod cannot read its StatefulSet and state: \($0)") }
        ?? machine.status(seen, now: now)
      if let failure = tasks.cause(of: Self.fenceTask) {
        status.message += " The pod cannot write to its volume: \(failure)."
      }
      publisher.publish(status)
    }
    if let isFenced = machine.isFenced, isFenced != seen.volume.isFenced, action != .stop {
      // A full disk must not block the action.
      do {
        try await onDisk { try $0.setFenced(isFenced) }
      } catch {
        tasks.note(Self.fenceTask, "\(error)")
      }
      servingVolume = nil
    } else {
      tasks.note(Self.fenceTask, nil)
    }
    try await perform(action, on: seen.volume, set, leader)
    return action
  }

  private func readSet() async -> (ObservedSet?, isFailureTemporary: Bool) {
    do {
      let set = try await ObservedSet(reading: command, from: api)
      tasks.note(Self.readTask, nil)
      return (set, true)
    } catch {
      tasks.note(Self.readTask, "\(error)")
      return (nil, KubernetesAPI.isTemporary(error))
    }
  }

  private func readVolume(of state: MemberState) async throws -> PodVolume {
    if !state.isRunning { servingVolume = nil }
    if let servingVolume { return servingVolume }
    let volume: PodVolume = try await onDisk { try $0.read(isInUse: state.isRunning) }
    guard state.isServing, volume.clusterID != nil else { return volume }
    servingVolume = volume
    for path in try await onDisk({ try $0.prune(beside: volume) }) {
      logger.warning(
        "the volume has set-aside data; delete it when you no longer need it",
        metadata: ["path": "\(path)"]
      )
    }
    return volume
  }

  private func onDisk<Value: Sendable>(
    _ body: @escaping @Sendable (VolumeFiles) throws -> Value
  ) async throws -> Value {
    try await BlockingWork.run(name: "martlet-volume") { [files] in try body(files) }
  }

  private func perform(
    _ action: PodAction,
    on volume: PodVolume,
    _ set: ObservedSet?,
    _ leader: OpenMember?
  ) async throws {
    switch action {
    case .wait, .exit: break
    case .save(let record): try await set?.save(record)
    case .start(let how):
      let urls: [String] = [
        set?.restoreURL ?? "", set?.view.record.backup ?? "", command.server.backupURL,
      ]
      let followsTrial: Bool = if case .passed? = member.state.trial { true } else { false }
      member.start(
        PodStart(
          command: command,
          how: how,
          volume: volume,
          backupURL: urls.first { !$0.isEmpty },
          originalBackup: volume.originalBackup.isEmpty
            ? set?.view.record.originalBackup ?? "" : volume.originalBackup,
          installation: set?.view.record.installation,
          followsTrial: followsTrial,
          logger: logger
        )
      )
    case .stop: await member.stop()
    case .replaceCopy:
      let path: String? = try await onDisk { try $0.replace(volume) }
      logger.warning("set aside the copy", metadata: ["path": "\(path ?? "")"])
      member.reset()
    case .setAside:
      try await onDisk { Files.removeTree($0.staging) }
      if let path = try await onDisk({ try $0.setAside() }) {
        logger.warning("set aside the data of a former member", metadata: ["path": "\(path)"])
      }
      member.reset()
    case .markAsLeft:
      var marked = volume
      marked.hasLeft = true
      try await onDisk { [marked] in try $0.write(marked) }
    case .admit(let ordinal, let id):
      guard let set, let leader else { return }
      if tokens[ordinal]?.member != id {
        tokens[ordinal] = (
          id, try await leader.admit(id, ordinal: ordinal, peerURL: command.peerURL(of: ordinal))
        )
      }
      var record: SetRecord = set.view.record
      record.verdicts[ordinal] = tokens[ordinal].map { .admitted(token: $0.text) }
      try await set.save(record)
      tokens[ordinal] = nil
    case .remove(let id): try await leader?.remove(id)
    case .transferLeadership(let ids): try await leader?.transferLeadership(toOneOf: ids)
    }
  }
}
