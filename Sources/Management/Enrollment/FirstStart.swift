import Logging
import MartletAuth
import MartletBase
package import MartletConfiguration
import MartletFiles
import MartletInternalProto
package import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRPC
import MartletRaft
import MartletReplica
import MartletThreads

/// Completes the setup of a member that has caught up with its cluster, before it serves clients: the founder enables
/// authentication, and a joining member becomes a voter. Every step can be repeated after a crash.
package struct FirstStart: Sendable {
  private let member: LocalMember
  private let configuration: ResolvedConfiguration
  private let renewer: CertificateRenewer?

  private static let warningInterval = Duration.seconds(10)

  package init(
    _ member: LocalMember,
    _ configuration: ResolvedConfiguration,
    _ renewer: CertificateRenewer?
  ) {
    self.renewer = renewer
    self.member = member
    self.configuration = configuration
  }

  /// Waits without a time limit, like the start of any member that needs its peers. `checkFailure` ends the wait by throwing.
  package func complete(checkFailure: () throws -> Void) async throws {
    if configuration.source.admittedID != nil {
      try await repeatUntilComplete(becomeVoter, checkFailure)
    }
    if let password = configuration.source.rootPassword {
      try await requireAuthentication(password, checkFailure)
    } else if let problem = configuration.source.rootPasswordProblem {
      try await checkAuthentication(despite: problem, checkFailure)
    }
    guard let renewer else {
      if configuration.source.runsInPod { await checkPeerURL() }
      return
    }
    try await recoverAuthorities(renewer)
    guard member.status.role.mayPropose else { return }
    if let start = AdoptedStart(member, configuration, renewer) {
      return try await repeatUntilComplete(start.takeNextStep, checkFailure)
    }
    await checkPeerURL()
    let settings = SavedSettings(dataDirectory: configuration.dataDirectoryPath)
    guard StateFile.firstStart.exists(in: settings.dataDirectory) else { return }
    try await repeatUntilComplete(takeNextStep, checkFailure)
    try StateFile.managed.set(true, in: settings.dataDirectory)
    try StateFile.firstStart.set(false, in: settings.dataDirectory)
  }

  private func repeatUntilComplete(
    _ step: () async throws -> String?,
    _ checkFailure: () throws -> Void
  ) async throws {
    var backoff = Backoff(min: .milliseconds(20), max: .milliseconds(500))
    var lastWarning = ContinuousClock.now
    while let obstacle = try await step() {
      if .now >= lastWarning + Self.warningInterval {
        lastWarning = .now
        member.logger.warning("not ready: completing the setup", metadata: ["cause": "\(obstacle)"])
      }
      try checkFailure()
      try await Task.sleep(for: backoff.next())
    }
  }

  /// Throws `problem` unless authentication is already enabled.
  private func checkAuthentication(
    despite problem: String,
    _ checkFailure: () throws -> Void
  ) async throws {
    if member.status.role.mayPropose {
      let catchUp: () async -> String? = {
        await member.waitUntilUpToDate() ? nil : "catching up with the leader"
      }
      try await repeatUntilComplete(catchUp, checkFailure)
    }
    guard member.status.auth.current.isEnabled else { throw SetupError(problem) }
    member.logger.warning(
      "there is no usable root password, but authentication is already enabled",
      metadata: ["cause": "\(problem)"]
    )
  }

  /// Returns when authentication is enabled. An existing user root keeps its password.
  private func requireAuthentication(
    _ password: RootPassword,
    _ checkFailure: () throws -> Void
  ) async throws {
    guard member.status.role.mayPropose else {
      if member.status.auth.current.isEnabled { return }
      throw SetupError(
        "\(password) cannot protect a standby. Enable authentication on the primary, and let the "
          + "standby catch up without that setting."
      )
    }
    let cost: Int = configuration.source.bcryptCost
    let made: [UInt8]? = try await BlockingWork.run(name: "martlet-hash") {
      password.hash(cost: cost)
    }
    guard let hash = made else {
      throw SetupError("cannot hash the root password with --bcrypt-cost \(cost).")
    }
    let enable: () async -> String? = {
      // The end of the log may disable it.
      guard await member.waitUntilUpToDate() else { return "catching up with the leader" }
      return await member.enableAuthentication(rootPasswordHash: hash)
        ? nil : "enabling authentication"
    }
    try await repeatUntilComplete(enable, checkFailure)
    let stored: [UInt8] = member.status.auth.current.user(AuthState.root)?.passwordHash ?? []
    if stored == hash { return }
    let matches: Bool = try await BlockingWork.run(name: "martlet-hash") {
      password.matches(stored)
    }
    if matches { return }
    member.logger.warning(
      "the user root already exists, and does not have the configured password",
      metadata: ["setting": "\(password)", "fix": "martletctl user passwd root"]
    )
  }

  /// Replaces the provisional authorities of a restored member or a standby by those in its data.
  private func recoverAuthorities(_ renewer: CertificateRenewer) async throws {
    guard let key = renewer.recoveryKey else { return }
    let table: Martletpb.CredentialTable = member.status.credentials
    let recovered: Authorities = renewer.authorities.recovering(table, with: key)
    guard recovered.isRecovered else {
      throw SetupError(
        "cannot keep the certificate authorities: \(recovered.unsealingFailure)."
          + (member.status.role == .standby
            ? "" : " For new authorities, repeat the command with --recovery-key-file=\"\".")
      )
    }
    renewer.recoverAuthorities(from: table)
    guard await renewer.waitUntilSaved(atMost: Self.warningInterval) else {
      throw SetupError("cannot save the certificate authorities; see the log.")
    }
    try renewer.certificates.ensureAdminConfig(endpoints: configuration.source.advertiseClientURLs)
    renewer.checkFiles()
  }

  /// The member list has another peer URL after a restore, or when the member has moved. The only member corrects that
  /// before it admits others; see `Relocation` for a member with peers.
  private func checkPeerURL() async {
    let table = member.status.memberList
    let urls = configuration.advertisePeerURLs.map(\.description)
    guard table.members.count == 1, let own = table[member.memberID],
      !urls.allSatisfy(own.peerURLs.contains),
      (try? await member.change(MembershipChange(.update(peerURLs: urls), own.id))) == nil
    else { return }
    let fix =
      "martletctl member update \(own.id) --peer-urls \(ShellText.value(urls.joined(separator: ","), or: "URLS"))"
    member.logger.warning(
      "the member list has another peer URL for this member",
      metadata: ["fix": "\(fix)"]
    )
  }

  /// Returns a description of the pending step; nil when the setup is complete.
  private func takeNextStep() async -> String? {
    configuration.source.initialClusterState == .new ? await found() : await becomeVoter()
  }

  private func becomeVoter() async -> String? {
    guard let own = member.status.memberList[member.memberID] else { return "not a member" }
    guard own.isLearner, !own.isReadReplica else { return nil }
    // The leader's own check lets a learner lag by a tenth of the log.
    guard await member.waitUntilUpToDate() else { return "catching up with the leader" }
    if let objection = await member.quotaObjection(configuration.source) { return objection }
    do throws(RPCError) {
      _ = try await member.promoteAtLeader(own.id, member.status.current.leader)
      return "waiting for the promotion"
    } catch {
      return "the promotion failed: \(error.status.message)"
    }
  }

  private func found() async -> String? {
    if let renewer, renewer.recoveryKey != nil {
      // The new member list does not show which of the old cluster's tokens have been used.
      let log = CredentialLog(member: member, renewer: renewer)
      guard (try? await log.commit(.init(revokesAllTokens: true))) != nil else {
        return "revoking the tokens of the previous cluster"
      }
    }
    return await member.enableAuthentication() ? nil : "enabling authentication"
  }
}

extension LocalMember {
  /// Gives the user root its role, and creates both if necessary. Returns whether that has been applied.
  func ensureRoot(passwordHash: [UInt8]? = nil) async -> Bool {
    let isComplete: @Sendable () -> Bool = { [status] in
      status.auth.current.user(AuthState.root)?.isRoot == true
    }
    if isComplete() { return true }
    // Adding a user or a role that exists changes nothing.
    let root = "root"
    proposeOwn(
      .authUserAdd,
      Etcdserverpb.AuthUserAddRequest(
        name: root,
        options: .init(noPassword: passwordHash == nil),
        hashedPassword: passwordHash.map { PasswordField.text(of: $0) } ?? ""
      )
    )
    proposeOwn(.authRoleAdd, Etcdserverpb.AuthRoleAddRequest(name: root))
    proposeOwn(.authUserGrantRole, Etcdserverpb.AuthUserGrantRoleRequest(user: root, role: root))
    return await status.wait(atMost: .seconds(5)) { isComplete() }
  }

  /// Returns whether authentication is enabled.
  func enableAuthentication(rootPasswordHash: [UInt8]? = nil) async -> Bool {
    if status.auth.current.isEnabled { return true }
    guard await ensureRoot(passwordHash: rootPasswordHash) else { return false }
    proposeOwn(.authEnable, Etcdserverpb.AuthEnableRequest())
    return await status.wait(atMost: .seconds(5)) { [status] in status.auth.stamp.isEnabled }
  }
}
