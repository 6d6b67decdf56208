import Logging
import MartletBase
import MartletConfiguration
import MartletInternalProto
package import MartletMember
import MartletMembership
import MartletPeer
package import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletTLS
import MartletThreads
import Synchronization

/// Keeps a managed member in step with the table of credentials: it follows rotations, fetches what the member lacks,
/// and reports the member's progress. Each step depends only on the table and the member's files, so a restart
/// continues where a crash has stopped. Thread-safe.
package final class CredentialKeeper: Sendable {
  private let member: LocalMember
  private let renewer: CertificateRenewer
  private let log: CredentialLog
  /// Why the member lacks keys or certificates, and since when.
  private let lack = Mutex<(cause: String, since: ContinuousClock.Instant)?>(nil)
  private let warnings = LogOnce<String>(memoryNanoseconds: 3_600_000_000_000)

  private static let interval = Duration.seconds(1)
  private static let fetchTimeout = Duration.seconds(2)
  /// How long a member may lack keys or certificates before that is reported.
  private static let lackMax = Duration.seconds(5)
  /// How long an urgent rotation waits for members beyond a quorum.
  static let urgentPatience = Duration.seconds(5)

  package init(_ member: LocalMember, _ renewer: CertificateRenewer) {
    self.member = member
    self.renewer = renewer
    log = CredentialLog(member: member, renewer: renewer)
  }

  /// The background job.
  package func run() async {
    let (wakeUps, waker) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    await withDiscardingTaskGroup { [self] group in
      // Apart from the other steps, which may wait for a quorum.
      group.addTask { [self] in
        var seen = Martletpb.CredentialTable()
        for await _ in member.status.tableChanges {
          follow()
          guard log.table != seen else { continue }
          seen = log.table
          renewer.checkFiles()
          waker.yield()
        }
      }
      group.addTask { while await Task.waitForTick(every: Self.interval) { waker.yield() } }
      var epoch = (number: UInt64(0), since: ContinuousClock.now)
      for await _ in wakeUps {
        let current = log.table.authorities?.epoch ?? 0
        if current != epoch.number { epoch = (current, .now) }
        await step(epochAge: .now - epoch.since)
      }
    }
  }

  /// For the member's report; empty if there is none.
  package var failure: String {
    lack.withLock { $0.flatMap { .now >= $0.since + Self.lackMax ? $0.cause : nil } ?? "" }
  }

  /// The client certificates that were used most recently at this member.
  package var certificateUses: [Martletpb.CertificateUse] {
    let uses = renewer.certificateUses.sorted { $0.lastUsed > $1.lastUsed }
    let table: Martletpb.CredentialTable = member.status.credentials
    let recorded = table.recordFinder()
    return uses.prefix(Martletpb.CredentialTable.certificateCountMax).map { use in
      let serial: String = use.certificate.serial
      let record: Martletpb.CertificateRecord? = table.authorities?.record(of: use.certificate)
      let isSuperseded: Bool =
        recorded(serial).map { $0.serial != serial && $0.revoked == 0 } == true
      return .init(
        serial: serial,
        lastUsed: Int64(use.lastUsed),
        isConnected: use.isConnected,
        expired: use.lastUsed > use.certificate.notAfter ? record : nil,
        superseded: isSuperseded ? record : nil
      )
    }
  }

  private var isReadReplica: Bool {
    member.status.memberList[member.memberID]?.isReadReplica == true
  }

  /// Puts the table's authorities into effect.
  func follow() {
    guard let state = log.table.authorities else { return }
    let isReadReplica = isReadReplica
    renewer.update {
      $0.authorities.follow(state)
      if let key = renewer.recoveryKey { $0.authorities.unseal(with: key) }
      if isReadReplica, $0.authorities.state.epoch > 0 { $0.authorities.keys = [] }
    }
  }

  /// A step that fails is repeated with the next wake-up.
  private func step(epochAge: Duration) async {
    follow()
    await fetchIfNeeded()
    guard member.status.role.mayPropose, member.status.featureLevel >= .minimum else { return }
    let tasks: FailingTasks = member.tasks
    await tasks.attempt("recording the authorities") { try await recordAuthorities() }
    await tasks.attempt("reporting the progress of a rotation") { try await reportProgress() }
    await tasks.attempt("activating the new authorities") { try await activate(epochAge: epochAge) }
    await tasks.attempt("recording client certificates") { try await log.recordDiscoveries() }
    await tasks.attempt("revoking the credentials of former users") {
      if member.status.current.leader == member.memberID { try await log.revokeOverdue() }
    }
  }

  /// Makes the table match this member's files where it is behind them: after an upgrade, `martlet init` or a restore.
  private func recordAuthorities() async throws {
    func isNeeded(_ own: Authorities, _ recorded: Martletpb.AuthorityState?) -> Bool {
      // `FirstStart` replaces these by those of the table.
      if renewer.recoveryKey != nil, own.state.epoch == 0 { return false }
      guard let recorded else { return true }
      if own.isRelated(to: recorded) { return own.state.epoch > recorded.epoch }
      // A learner may be added right after a restore. Until it has started, it has no authorities of its own.
      return member.members.members.allSatisfy {
        $0.id == member.memberID || ($0.isLearner && !$0.isStarted)
      }
    }
    guard isNeeded(renewer.authorities, log.table.authorities) else { return }
    // Read first: a state that is newer than the table afterwards cannot have come from the table.
    let own = renewer.authorities
    guard await member.linearizableReadFailure() == nil else { return }
    let recorded = log.table.authorities
    guard isNeeded(own, recorded) else { return }
    var next = own.state
    next.epoch += 1
    try await log.commit(.init(replacing: recorded, with: next))
  }

  private func reportProgress() async throws {
    guard let state = log.table.authorities, log.table.epoch(of: member.memberID) < state.epoch,
      await renewer.waitUntilSaved(atMost: Self.interval), let saved = renewer.durable,
      saved.authorities.state == state, saved.isComplete(isReadReplica: isReadReplica)
    else { return }
    try await log.commit(
      .init(progress: .init(memberID: member.memberID.rawValue, epoch: state.epoch))
    )
  }

  /// The leader takes the second step of a rotation.
  private func activate(epochAge: Duration) async throws {
    let table = log.table
    guard member.status.current.leader == member.memberID, let state = table.authorities,
      state.active != state.newest,
      table.allowsNextStep(
        member.status.memberList,
        leavesBehind: state.isUrgent && epochAge >= Self.urgentPatience
      )
    else { return }
    try await log.commit(.init(replacing: state, with: state.activating()))
  }

  // MARK: Keys and certificates from peers

  private var needsFetch: Bool {
    let state = renewer.current
    let now = WallClock.seconds()
    guard isReadReplica else { return state.authorities.lacksKeys }
    return zip(state.profiles, state.certificates).contains {
      $0.authority == nil && $0.needsRenewal($1, now: now)
    }
  }

  private func fetchIfNeeded() async {
    let mayFetch: Bool = member.status.role.mayContactPeers
    var cause = mayFetch ? "no voter has them" : renewer.authorities.unsealingFailure
    if needsFetch, mayFetch {
      // Those that are connected first.
      let voters = member.status.memberList.voters.map(\.id).filter { $0 != member.memberID }
      let connected = voters.filter { member.peers.connectedSince($0) != nil }
      for voter in connected.shuffled() + voters.filter({ !connected.contains($0) })
      where needsFetch {
        do {
          try await fetch(from: voter)
        } catch {
          cause = (error as? RPCError)?.status.message ?? "\(error)"
        }
      }
    }
    let subject = isReadReplica ? "renew its certificates" : "obtain the authorities' keys"
    let isLacking = needsFetch
    lack.withLock { $0 = isLacking ? ("it cannot \(subject): \(cause)", $0?.since ?? .now) : nil }
    if !failure.isEmpty, warnings.isNew(failure) {
      member.logger.warning("this member lacks credentials", metadata: ["cause": "\(failure)"])
    }
  }

  private func fetch(from voter: MemberID) async throws {
    let request = try CertificateRequest(hosts: renewer.certificates.settings.hosts)
    let response = try await member.peers.call(voter, timeout: Self.fetchTimeout) {
      (peer, options) async throws(RPCError) in
      try await peer.fetchCredentials(request.message, options: options)
    }
    let offered = try request.completed(by: response)
    let now = WallClock.seconds()
    renewer.update { state in
      state.authorities.complete(with: offered.authorities.keys)
      // The voter may be one step of a rotation ahead or behind.
      for (index, certificate) in offered.certificates.enumerated()
      where state.profiles[index].isFromAuthority(certificate)
        && state.profiles[index].needsRenewal(state.certificates[index], now: now)
      {
        state.certificates[index] = certificate
      }
    }
  }
}

extension CertificateRenewer.State {
  /// Whether the member has everything that its state of the authorities requires, so that the next step is safe.
  fileprivate func isComplete(isReadReplica: Bool) -> Bool {
    let hasNewestKeys = authorities.keys(of: authorities.state.newest) != nil
    let isPresented = profiles[0].isFromAuthority(certificates[0])
    return (isReadReplica || hasNewestKeys) && isPresented
  }
}
