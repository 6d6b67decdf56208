package import MartletBackupFormat
package import MartletBase

/// Decides when the backup gets a new base snapshot.
package struct BasePolicy: Sendable {
  package enum Reason: String, Sendable {
    case first = "the history has none"
    case gap = "entries are missing after the last one"
    case unreadable = "the last one is damaged or has another key"
    case formerKey = "the last one does not carry an earlier key"
    case doubt = "the backup is in doubt until a new one is verified"
    case longLog = "replaying the log would take longer than loading a new one"
    case age = "the last one is old"
  }

  /// The segments that follow the newest base snapshot.
  package struct Chain: Sendable {
    package var base: BackupObject
    /// Whether the base snapshot can be read with the key that encrypts new objects.
    package var isReadable: Bool
    /// Whether the segments continue it without a gap, up to the last upload.
    package var isComplete: Bool
    /// The sum of `replayCost` over these segments.
    package var replayCost: Int
    /// See `BackupLedger.needsBase`.
    package var isInDoubt = false
    /// See `KeyChain.needsBase`.
    package var lacksKeys: Bool = false
    /// Whether these segments make no revision, as when they have only heartbeats.
    package var isIdle = false

    package init(base: BackupObject, isReadable: Bool, isComplete: Bool, replayCost: Int) {
      self.base = base
      self.isReadable = isReadable
      self.isComplete = isComplete
      self.replayCost = replayCost
    }
  }

  /// A request takes about as long as the transfer of this many bytes.
  private static let requestCost = 32 << 10
  /// Applying an entry takes time however well it compresses.
  private static let entryCost = 64
  /// A log below this cost is replayed within seconds.
  private static let replayCostMin = 128 << 20
  /// About a week of heartbeats. Every verification reads them, however large the base snapshot is.
  private static let idleReplayCostMax = 640 << 20

  /// A shorter retention needs base snapshots more often, because pruning advances from one to the next.
  private let ageMax: Duration

  package init(retention: Duration) {
    let day = Duration.seconds(24 * 3600)
    ageMax = retention == .zero ? day : min(day, max(retention, .seconds(1)))
  }

  /// The effort to restore a segment, in bytes of a base snapshot.
  package static func replayCost(of segment: BackupObject) -> Int {
    let entries = Int(min(segment.end.index - segment.start, UInt64(Int32.max)))
    return max(min(segment.bytes, Int(Int32.max)), requestCost) + entries * entryCost
  }

  /// Why a base snapshot is due; nil if none is. `chain` is nil when the history has none.
  package func reason(for chain: Chain?, now: Timestamp) -> Reason? {
    guard let chain else { return .first }
    guard chain.isComplete else { return .gap }
    guard chain.isReadable else { return .unreadable }
    guard !chain.lacksKeys else { return .formerKey }
    guard !chain.isInDoubt else { return .doubt }
    if chain.replayCost >= max(chain.base.bytes, Self.replayCostMin) { return .longLog }
    if chain.isIdle, chain.replayCost >= Self.idleReplayCostMax { return .age }
    let age = Duration.milliseconds(now.milliseconds - chain.base.end.time.milliseconds)
    return chain.replayCost > 0 && !chain.isIdle && age >= ageMax ? .age : nil
  }
}
