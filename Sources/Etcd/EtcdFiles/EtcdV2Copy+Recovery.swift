import MartletBase
import MartletJSON
import MartletRaft

extension EtcdV2Copy {
  /// The v2 API rejects paths with this many parts.
  private static let depthMax = 1024

  /// Recovers the v2 store from etcd's snapshot file and all later entries of its log. Throws `MigrationError` when that
  /// is impossible, or when the store cannot be served as etcd served it.
  init(of state: EtcdState, snapDirectory: String, _ report: @escaping ProgressReport) throws {
    self.init()
    lastIndex = state.fold.lastIndex.rawValue
    lastTerm = (state.fold.term(at: state.fold.lastIndex) ?? state.applied.term).rawValue
    guard state.hasV2Keys else { return }
    let store = try Self.recover(state, snapDirectory, report)
    guard !store.isAuthEnabled else {
      throw MigrationError.flags(
        "etcd's v2 authentication is enabled, and its users cannot be taken over. Start etcd again, "
          + "create the users for v3 and run `etcdctl auth enable` to keep the keys protected, then run "
          + "`ETCDCTL_API=2 etcdctl auth disable`"
      )
    }
    index = store.index
    guard let keys = store.keys(depthMax: Self.depthMax) else {
      throw MigrationError.flags(
        "a key of etcd's v2 store has \(Self.depthMax) or more path components; start etcd again and delete it"
      )
    }
    nodes = keys
  }

  private static func recover(
    _ state: EtcdState,
    _ snapDirectory: String,
    _ report: @escaping ProgressReport
  ) throws -> EtcdV2Store {
    let snapshot = try EtcdSnapshotFile.newest(in: snapDirectory, notAbove: state.applied.index)
    let store = EtcdV2Store()
    do throws(JSONMismatch) {
      if let json = snapshot?.v2Store { try store.load(json) }
    } catch {
      throw MigrationError.file(
        path: snapDirectory,
        reason:
          "the v2 store in the snapshot of entry \(snapshot?.index ?? .zero) cannot be decoded"
      )
    }
    var last = snapshot?.index ?? .zero
    try state.log.forEachRecord(from: last, phase: "reading the v2 store", report) { record in
      guard case .entry(let entry) = record, entry.index == last + 1, state.fold.keeps(entry)
      else { return }
      try store.apply(entry)
      last = entry.index
    }
    guard last == state.fold.lastIndex else {
      throw MigrationError.file(
        path: snapDirectory,
        reason:
          "the v2 store cannot be recovered, because neither a snapshot nor the log has entry "
          + "\(last + 1); start etcd once and stop it cleanly"
      )
    }
    return store
  }
}
