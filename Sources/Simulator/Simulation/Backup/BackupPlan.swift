import MartletBase
import MartletCrypto
import MartletInjection

/// The settings of a run's backup, and the kinds of faults that it has.
struct BackupPlan {
  enum Encryption: CaseIterable {
    case none
    /// Members get the key when they restart.
    case introduced
    /// One machine lacks the key until the faults end.
    case incomplete
    /// The key files are replaced while the members run.
    case rotated
  }

  let retention: Duration
  let uploadInterval: Duration
  let verifyInterval: Duration
  let bufferBytes: Int
  let encryption: Encryption
  /// Whether the target loses and damages objects, and lists new ones late. Otherwise it is only slow or unavailable.
  let isTargetUnreliable: Bool
  let hasStandby: Bool

  /// More than the log of a run.
  static let ampleBufferBytes: Int = 64 << 20

  /// Nil for two seeds in three.
  init?(seed: UInt64, broken: InjectedBug?) {
    var random = SeededGenerator(seed: seed ^ 0xBAC4 << 48)
    guard broken?.needsBackup ?? random.oneIn(3) else { return nil }
    retention = .seconds(random.pick([0, 6, 15]))
    uploadInterval = .milliseconds(random.pick([200, 1000, 3000]))
    verifyInterval = .seconds(random.pick([4, 20]))
    bufferBytes = random.oneIn(4) ? 16 << 10 : Self.ampleBufferBytes
    encryption = random.pick(Encryption.allCases)
    isTargetUnreliable = random.oneIn(2)
    hasStandby = broken == nil ? random.oneIn(2) : broken == .promotedUnflushed
  }

  /// The key that the operator has made after `rotations` others.
  static func key(after rotations: Int) -> SecretKey? {
    SecretKey([UInt8](repeating: UInt8(rotations + 1), count: SecretKey.byteCount))
  }
}
