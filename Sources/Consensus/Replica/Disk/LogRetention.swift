import MartletBase
import MartletRaft

/// Decides which applied entries a member keeps, in memory and on the disk, for members that lag and for the backup.
///
/// Entries leave memory when the catch-up window has passed them and a snapshot that holds them can be
/// sent, that is, once the store has them on the disk. While a snapshot is being sent, the entries
/// after it stay as well, up to `ReplicaConfiguration.snapshotHoldBytesMax`; otherwise its receiver
/// would need another snapshot at once. Those entries are compressed (`packable`), and then leave in steps (`isPaced`). The log on the disk
/// is released only up to where memory begins, so a member can serve the same peers after a restart.
struct LogRetention {
  private let configuration: ReplicaConfiguration
  /// The last entry that the store holds durably.
  private(set) var stored: LogIndex
  private var window: CatchUpWindow
  /// The last entry that has left the catch-up window.
  private var passed = LogIndex.zero
  /// Marks of flushes, ascending, up to which the log on the disk may still have to be released.
  private var marks: [LogMark] = []
  /// Peers to which a snapshot is being sent, or to which one was delivered recently.
  private var holds: [Hold] = []
  /// Nil unless the member has a backup target.
  var backup: BackupHold?
  /// How many bytes have left memory since a peer's hold began. Nil once all that it kept has left.
  private var pacedBytes: Int?

  private struct Hold {
    var peer: MemberID
    /// The entries after this one are kept: the snapshot's last entry, and then the peer's.
    var after: LogIndex
    /// The ticks until the hold ends, counted from the snapshot's arrival or the peer's last progress; nil while the snapshot is
    /// being sent.
    var ticksLeft: Int?
    /// The last entry that the peer is known to have.
    var match = LogIndex.zero
    /// The bytes of entries that were applied since the hold began. Each hold has its own count, so that a slow
    /// peer does not end the holds of others.
    var bytes = 0
  }

  /// How many seconds entries are kept for a peer that makes no progress after its snapshot has arrived, since it has
  /// to load the snapshot first.
  private static let holdSeconds = 30

  init(stored: LogIndex, _ configuration: ReplicaConfiguration) {
    self.configuration = configuration
    self.stored = stored
    window = CatchUpWindow(
      entriesMax: configuration.catchUpEntriesMax,
      bytesMax: configuration.catchUpBytesMax
    )
  }

  /// The last entry that may leave memory.
  var droppable: LogIndex {
    holds.reduce(min(passed, stored, backedUp)) { min($0, $1.after) }
  }

  /// The last entry that is worth compressing, because only the receiver of a snapshot needs it; nil without a receiver.
  var packable: LogIndex? { holds.isEmpty ? nil : min(passed, backedUp) }

  /// Whether entries leave in steps, because a hold may have kept very many.
  var isPaced: Bool { pacedBytes != nil }

  /// Notes a step of `bytes`, and whether any droppable entry is left. Returns the total of the steps so far.
  mutating func noteStep(bytes: Int, isLast: Bool) -> Int {
    let total: Int = (pacedBytes ?? 0) + bytes
    pacedBytes = isLast && holds.isEmpty ? nil : total
    return total
  }

  /// The last entry that the backup does not need.
  var backedUp: LogIndex { backup?.after ?? LogIndex(.max) }

  /// Notes that the entries up to `last` were applied. `bytes` is their total size, and `storeBytes` that of the store
  /// without compression.
  mutating func note(appliedThrough last: LogIndex, bytes: Int, storeBytes: @autoclosure () -> Int)
  {
    passed = window.note(appliedThrough: last, bytes: bytes) ?? passed
    guard !holds.isEmpty else { return }
    for place in holds.indices { holds[place].bytes += bytes }
    let bytesMax = configuration.snapshotHoldBytesMax(storeBytes: storeBytes())
    holds.removeAll { $0.bytes > bytesMax }
  }

  /// Begins to keep the entries that follow each snapshot that Raft sends to a peer.
  mutating func hold(forSnapshotsIn messages: [RaftMessage]) {
    for message in messages where message.kind == .snapshot {
      guard let snapshot = message.snapshot else { continue }
      holds.removeAll { $0.peer == message.to }
      holds.append(Hold(peer: message.to, after: snapshot.index))
      pacedBytes = pacedBytes ?? 0
    }
  }

  /// Notes that the snapshot for a peer has arrived or failed.
  mutating func settle(_ peer: MemberID, success: Bool) {
    guard let place = holds.firstIndex(where: { $0.peer == peer }) else { return }
    if success {
      holds[place].ticksLeft = Self.holdSeconds * configuration.ticksPerSecond
    } else {
      holds.remove(at: place)
    }
  }

  /// Ends the holds that have expired or are no longer needed. Called with each tick. `peers` is empty
  /// unless this member leads, which ends all holds.
  mutating func tick(_ peers: [Progress], last: LogIndex) {
    if peers.isEmpty { holds = [] }
    for place in holds.indices where holds[place].ticksLeft != nil {
      // After a long transfer, catching up takes long as well.
      guard let peer = peers.first(where: { $0.id == holds[place].peer }),
        peer.match > holds[place].match
      else { continue }
      holds[place].match = peer.match
      holds[place].after = max(holds[place].after, peer.match)
      holds[place].ticksLeft = Self.holdSeconds * configuration.ticksPerSecond
    }
    let window = configuration.catchUpEntriesMax / 2
    holds.removeAll { hold in
      guard let left = hold.ticksLeft else { return false }
      guard left > 0, let peer = peers.first(where: { $0.id == hold.peer }) else { return true }
      return peer.state == .replicate && last.rawValue - min(peer.match, last).rawValue <= window
    }
    for place in holds.indices { holds[place].ticksLeft? -= 1 }
  }

  /// Notes that the store holds everything through `mark` durably.
  mutating func note(stored mark: LogMark) {
    stored = max(stored, mark.index)
    marks.append(mark)
  }

  /// Returns the newest mark not beyond `offset`, the last entry that has left memory. The log on the
  /// disk may be released up to it.
  mutating func release(behind offset: LogIndex) -> LogMark? {
    guard let first = marks.first, first.index <= offset,
      let last = marks.lastIndex(where: { $0.index <= offset })
    else { return nil }
    defer { marks.removeFirst(last + 1) }
    return marks[last]
  }

  /// Describes a broken invariant; nil if there is none.
  @inline(__always)
  func findFault(applied: LogIndex, firstInLog: LogIndex) -> String? {
    if passed > applied || marks.last?.index ?? .zero > stored {
      return "entries may be released before they are applied and stored"
    }
    if !holds.isEmpty, !isPaced { return "a peer's hold would be released at once" }
    guard let after = backup?.after else { return nil }
    if after > applied || after + 1 < firstInLog {
      return "the log lacks the backup's entries after \(after)"
    }
    return backup?.findFault()
  }

  /// Starts anew after a snapshot has replaced all state.
  mutating func reset(to mark: LogMark) {
    let restarted = backup.map { BackupHold(after: mark.index, bytesMax: $0.bytesMax) }
    self = LogRetention(stored: mark.index, configuration)
    backup = restarted
    passed = mark.index
  }
}
