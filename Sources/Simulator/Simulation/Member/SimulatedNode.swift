import MartletBase
import MartletCrypto
import MartletLog
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

/// A machine with a disk and a clock, on which the lives of a member follow one another.
final class SimulatedNode {
  let number: Int
  let name: String
  let id: MemberID
  /// The URL at which the machine listens for peers.
  var peerURL: ServerURL?
  var files: SimulatedFileSystem
  /// The store's files.
  let disk = MemoryDisk()

  /// Whether the member is added to a running cluster, so that the machine starts with empty disks.
  let isJoiner: Bool
  var isStandby: Bool = false
  /// The content of the backup's key file.
  var backupKey: SecretKey?
  /// Whether the machine of an added member has been told to start.
  var isCalled = false
  /// Whether it joins with a token, and has had no response yet.
  var awaitsAdmission: Bool = false
  /// The step of a rotation of the authorities that the member has put into effect and stored.
  var authorityEpoch: UInt64 = 0
  /// Whether the member has stopped for good, because it was removed or its disks are lost.
  var isRetired = false
  /// Whether the disks are lost. The machine does not come back, and its member has to be removed.
  var isLost = false
  /// How many snapshots the current life has received.
  var receivedCount = 0

  /// The current life of the member; nil while the machine is off.
  var member: SimulatedMember?
  var lives = 0
  /// A bit that was flipped in the log when the log's last index was `last`. The member must refuse to start,
  /// unless the bit has no meaning.
  var flipped: (path: String, offset: Int, bit: Int, last: LogIndex)?
  /// Damage to the files that has not led to a repair yet.
  var damage: Set<Damage> = []
  /// The last index that was durable when the log was damaged.
  var lastBeforeDamage = LogIndex.zero
  /// The record of its repair, and the log and the store that the member runs with; see `readDirectory`.
  var repair: RepairRecord?
  var logPath: String = SimulatedNode.logPath
  var storePath: String?
  /// The stores that a repair has replaced for a good reason, and that an operator must not put back.
  var flawedStores: Set<String> = []
  /// The result of `copies` before the steps of a repair, until they are complete.
  var expectedCopies: [String: [String]]?
  /// The copy of the member table with which a member under repair finds its peers.
  var savedMembers: MemberTable?
  /// An earlier copy of the data directory.
  var olderCopy: (files: SimulatedFileSystem, store: MemoryDisk.Content)?
  /// Whether the log's disk is full or was made to fail.
  var hasDiskFault = false
  /// Whether syncs of the log do not return until the faults end.
  var isDiskHung = false
  /// Whether the machine loses power after the member has given its next vote.
  var crashesAfterVote = false

  /// The speed of the machine's clock, in thousandths of true time, and the clock's value at time 0.
  let clockPerMille: UInt64
  private let clockOffset: UInt64

  var isPaused = false
  /// Inputs that arrived while the member was paused.
  var deferred: [EventQueue.Action] = []
  static let deferredMax = 20_000

  /// The longest time that a sync of the log takes, in microseconds.
  var syncMicrosecondsMax = SimulatedNode.syncMicrosecondsUsual
  static let syncMicrosecondsUsual = 3000

  init(
    number: Int,
    id: MemberID,
    name: String? = nil,
    isJoiner: Bool,
    _ random: inout SeededGenerator
  ) {
    self.number = number
    self.id = id
    self.isJoiner = isJoiner
    self.name = name ?? "m\(number)"
    peerURL = try? ServerURL("http://m\(number):2380")
    let skew = random.below(2 * Simulation.skewPerMilleMax + 1) - Simulation.skewPerMilleMax
    clockPerMille = UInt64(1000 + skew)
    clockOffset = UInt64(random.below(1_000_000_000))
    files = SimulatedFileSystem(seed: random.next())
  }

  /// The value of the machine's clock at a true time.
  func clock(at time: UInt64) -> UInt64 { clockOffset + time / 1000 * clockPerMille }

  /// The true time that a span of the machine's clock takes.
  func trueSpan(_ span: UInt64) -> UInt64 { span / clockPerMille * 1000 }

  /// Whether the member has committed entries that the rest of the cluster has lost, and that the oracle does not know.
  var hasSecondHistory: Bool { damage.contains(.secondHistory) }

  var isUp: Bool { member != nil }

  var repairState: RepairState? { repair?.state }

  /// Whether the files hold everything that the member has acknowledged.
  var isIntact: Bool { damage.isEmpty && repair == nil && !isLost }
}
