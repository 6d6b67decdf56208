import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletReplica

/// Changes the settings, issues, renews and revokes credentials, and rotates the authorities, at random members.
final class Administrator {
  static let compactionSetting: String = "auto-compaction-mode"
  static let quotaSetting: String = "quota-backend-bytes"
  private static let user: String = "root"
  private static let lifetime: Int64 = 1 << 40

  private unowned let simulation: Simulation
  private var certificates: [Martletpb.CertificateRecord] = []
  private var tokens: [UInt64] = []
  /// The credentials whose revocation was acknowledged, each with an index at which it was applied.
  private var revokedFamilies: [String: LogIndex] = [:]
  private var revokedTokens: [UInt64: LogIndex] = [:]

  init(_ simulation: Simulation) {
    self.simulation = simulation
  }

  func scheduleStep() {
    simulation.later(simulation.milliseconds(50, 1200)) { [unowned self] in
      guard simulation.isFaulty else { return }
      scheduleStep()
      guard let member = simulation.randomMember(), member.machine.hasMinimumLevel else { return }
      if simulation.random.oneIn(4) { return changeSetting(at: member) }
      try member.start { [unowned self] in await changeCredentials(at: $0) }
    }
  }

  private func changeSetting(at member: SimulatedMember) {
    simulation.count(.settingChanges)
    let request = Martletpb.SetSettingRequest(
      name: simulation.random.pick([Self.compactionSetting, Self.quotaSetting]),
      value: simulation.random.pick(["", "65536", "1048576"])
    )
    member.proposeOwn(.setSetting, request)
  }

  // MARK: Credentials

  private func changeCredentials(at host: SimulatedHost) async {
    if host.tables.auth.user(AuthName(Self.user.utf8)) == nil {
      host.member.proposeOwn(
        .authUserAdd,
        Etcdserverpb.AuthUserAddRequest(name: Self.user, options: .init(noPassword: true))
      )
    }
    guard var change = nextChange(after: host.tables) else { return }
    change.id = simulation.takeToken()
    change.time = 1
    let wasRevoked: Bool = revokedFamilies[Self.family(change.actor?.serial ?? "")] != nil
    guard let outcome = await host.commit(change) else { return }
    if outcome == .actorRevoked { simulation.count(.revokedActors) }
    guard outcome == .applied else { return }
    // TLS rejects the certificates of a retired authority, which the table forgets.
    if wasRevoked, host.tables.credentials.record(of: change.actor?.serial ?? "") != nil {
      simulation.fail(.credentials, "a revoked certificate has changed the credentials")
    }
    certificates += change.certificates
    tokens += change.token.map { [$0.id] } ?? []
    if !change.revokedSerial.isEmpty {
      revokedFamilies[Self.family(change.revokedSerial)] = host.replicaStatus.applied
    }
    if change.revokedTokenID != 0 {
      revokedTokens[change.revokedTokenID] = host.replicaStatus.applied
    }
    if change.authorities?.retired.isEmpty == false { simulation.count(.rotatedAuthorities) }
  }

  private static func family(_ serial: String) -> String { CertificateSerial(serial).family }

  /// The renewal of any certificate that was ever issued. Each is an hour later than the one before, so it needs an entry.
  private func renewal(after tables: ReplicatedTables) -> Martletpb.CredentialChange? {
    guard let current = certificates.randomElement(using: &simulation.random) else { return nil }
    let token: UInt64 = simulation.takeToken()
    let decision: RenewalDecision = tables.credentials.renewal(
      of: current,
      isForced: true,
      auth: tables.auth,
      level: tables.featureLevel,
      now: Int64(token) * 3600,
      random: token
    )
    guard case .issue(_, let change) = decision else { return nil }
    return change
  }

  private func nextChange(after tables: ReplicatedTables) -> Martletpb.CredentialChange? {
    var change = Martletpb.CredentialChange()
    guard let state = tables.credentials.authorities else {
      change.authorities = .init(
        lineage: "simulation",
        epoch: 1,
        generations: [.init(number: 1)],
        active: 1
      )
      return change
    }
    let serial: String? = certificates.randomElement(using: &simulation.random)?.serial
    change.actor = certificates.randomElement(using: &simulation.random).map {
      .init(user: Self.user, serial: $0.serial)
    }
    switch simulation.random.below(8) {
    case 0: change.token = .init(id: simulation.takeToken(), expires: .max)
    case 1:
      let serial: String = CertificateSerial.original(family: simulation.takeToken(), random: 0)
        .text
      change.certificates = [
        .init(serial: serial, user: Self.user, generation: state.active, expires: Self.lifetime)
      ]
    case 2: change.revokedSerial = serial ?? ""
    case 3: change.revokedTokenID = tokens.randomElement(using: &simulation.random) ?? 0
    case 4, 5: return renewal(after: tables)
    default:
      guard tables.credentials.allowsNextStep(tables.members, leavesBehind: false) else {
        return nil
      }
      change.actor = nil
      change.previousLineage = state.lineage
      change.previousEpoch = state.epoch
      change.authorities =
        !state.isRotating
        ? state.adding(.init(number: state.newest + 1), isUrgent: false)
        : state.active == state.newest ? state.retiring() : state.activating()
    }
    return change
  }

  /// Puts each step of a rotation into effect at a member, and reports that.
  func followAuthorities(at host: SimulatedHost) async {
    let node: SimulatedNode = host.member.node
    while await host.pause(nanoseconds: 300_000_000) {
      let table: Martletpb.CredentialTable = host.tables.credentials
      node.authorityEpoch = max(node.authorityEpoch, table.authorities?.epoch ?? 0)
      guard simulation.isFaulty, table.epoch(of: node.id) < node.authorityEpoch else { continue }
      let progress = Martletpb.MemberEpoch(memberID: node.id.rawValue, epoch: node.authorityEpoch)
      _ = await host.commit(.init(id: simulation.takeToken(), progress: progress))
    }
  }

  // MARK: Checks

  /// Checks the tables of a member, whether it has them from entries, a snapshot or its files.
  func check(_ member: SimulatedMember) throws(Violation) {
    let tables = member.machine.tables
    let applied = member.machine.status.applied
    let settings: [String: String] = simulation.oracle.settings(at: applied)
    for name in [Self.compactionSetting, Self.quotaSetting]
    where tables.settings[name] != settings[name] {
      throw Violation(.equalState, "\(member.node.name) has a wrong \(name) at \(applied)")
    }
    let isValidAgain: Bool =
      revokedTokens.contains { $0.value <= applied && !tables.credentials.isRevoked(token: $0.key) }
      || tables.credentials.certificates.contains {
        $0.revoked == 0 && revokedFamilies[Self.family($0.serial)].map { $0 <= applied } == true
      }
    if isValidAgain {
      throw Violation(
        .credentials,
        "\(member.node.name) accepts a revoked credential at \(applied)"
      )
    }
    // Members that are further apart reject each other's certificates.
    let epochs: [UInt64] = simulation.memberNodes.filter { $0.isCalled || !$0.isJoiner }.map(
      \.authorityEpoch
    )
    guard let first = epochs.min(), let last = epochs.max(), last > first + 1 else { return }
    throw Violation(.credentials, "a rotation has left a member behind: \(epochs)")
  }
}
