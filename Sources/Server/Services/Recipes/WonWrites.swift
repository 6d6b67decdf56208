import DequeModule
import Synchronization

/// The revisions of the latest contenders' keys with which a call has won and responded at this member. No cleanup
/// deletes such a write, so a holder that asks again needs no new revision, as in etcd. Thread-safe.
final class WonWrites: Sendable {
  private static let countMax: Int = 4096

  private let revisions = Mutex<Deque<Int64>>([])

  func insert(_ revision: Int64) {
    revisions.withLock { revisions in
      if revisions.count == Self.countMax { revisions.removeFirst() }
      revisions.append(revision)
    }
  }

  func contains(_ revision: Int64) -> Bool {
    revisions.withLock { $0.contains(revision) }
  }
}
