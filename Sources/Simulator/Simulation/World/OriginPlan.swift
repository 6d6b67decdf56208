import MartletAuth
import MartletBase
import MartletInjection
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

/// The machines' wall clocks and the users of a run, from which revisions get their times and authors.
struct OriginPlan {
  /// So small that records of origins are finished, pruned and merged all the time.
  static let recordBytes = 32

  private static let startMilliseconds: Int64 = 1_800_000_000_000
  /// A wall clock jumps this often, to an offset of up to `offsetMillisecondsMax` in either direction.
  private static let jumpNanoseconds: UInt64 = 3_000_000_000
  static let offsetMillisecondsMax = 2000

  /// Two of the three users share a role.
  static let team: (role: AuthName, users: [AuthName]) =
    (AuthName("team".utf8), [AuthName("alice".utf8), AuthName("bob".utf8)])

  private let seed: UInt64
  /// Authentication is enabled for half of the seeds.
  private var auth = AuthState()

  var hasUsers: Bool { auth.isEnabled }

  /// Runs with a bug that needs no times have no plan.
  init?(seed: UInt64, broken: InjectedBug?) throws {
    guard broken?.needsBackup != false || broken == .originsNotStored else { return nil }
    self.seed = seed
    guard seed % 4 >= 2 else { return }
    for name in ["root", "alice", "bob"] {
      try auth.addUser(AuthName(name.utf8), passwordHash: [], hasNoPassword: true)
      try auth.grantRole(AuthState.root, to: AuthName(name.utf8))
    }
    try auth.addRole(Self.team.role)
    for name in Self.team.users { try auth.grantRole(Self.team.role, to: name) }
    try auth.enable()
  }

  func wallClock(of node: SimulatedNode, at time: UInt64) -> Timestamp {
    let local = node.clock(at: time)
    let period = local / Self.jumpNanoseconds
    var random = SeededGenerator(seed: seed &* 1000 &+ UInt64(node.number) << 48 &+ period)
    let offset = random.below(2 * Self.offsetMillisecondsMax) - Self.offsetMillisecondsMax
    return Timestamp(
      milliseconds: Self.startMilliseconds + Int64(local / 1_000_000) + Int64(offset)
    )
  }

  /// Stores the users on the disk of a founding member that has no data yet.
  func prepare(_ node: SimulatedNode, origin: StoredMetadata) {
    var content = node.storeContent ?? MemoryDisk.Content()
    guard auth.isEnabled, !origin.applied.confState.voters.isEmpty,
      content.metadata(StoredMetadata.appliedKey) == nil
    else { return }
    content.setMetadata(StoredMetadata.authKey, auth.encoded())
    node.storeContent = content
  }

  func proposer(of call: UInt64) -> Proposer? {
    guard auth.isEnabled else { return nil }
    let user = auth.users[Int(call % UInt64(auth.users.count))]
    return Proposer(username: user.name, authRevision: auth.revision)
  }
}
