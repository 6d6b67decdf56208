package import MartletBase
import MartletMVCC
package import MartletRaft
package import MartletStorage

/// A leader's store that was received record by record and verified, ready to replace all state of this
/// member. `SnapshotBuilder` makes it.
package final class ReceivedSnapshot: Sendable {
  /// The path of the store's file, which installing consumes.
  package let path: String
  /// How far the log is applied in it, and the membership there.
  package let mark: LogMark
  /// Nil if there was no memory for it beside the member's own.
  let content: StoreContent?
  let tables: ReplicatedTables

  /// Why a snapshot is not taken.
  package enum ValidationError: Error, CustomStringConvertible {
    case storage(StorageError)
    /// Metadata after revisions.
    case disordered
    /// The record of its applied index and membership is missing.
    case noMark
    /// A record beside the key-value data cannot be read.
    case unreadable(String)
    case otherCluster(ClusterID)
    case otherMark(index: LogIndex, term: Term)
    case otherMembership

    package var description: String {
      switch self {
      case .storage(let error): "\(error)"
      case .disordered: "the snapshot's records are out of order"
      case .noMark: "the snapshot has no applied index"
      case .unreadable(let reason): "cannot decode the snapshot: \(reason)"
      case .otherCluster(let id): "the snapshot belongs to another cluster (\(id))"
      case .otherMark(let index, let term):
        "the snapshot's index \(index) and term \(term) differ from those announced"
      case .otherMembership: "the snapshot's membership differs from the one announced"
      }
    }
  }

  init(at path: String, mark: LogMark, content: StoreContent?, tables: ReplicatedTables) {
    self.path = path
    self.mark = mark
    self.content = content
    self.tables = tables
  }
}

extension RaftMessage {
  /// Raft's request to send a snapshot, as the announcement of one that goes up to `mark`. Nil when entries of a later
  /// term have been applied since the request: then another member leads, and takes care of those that lag.
  package func announcing(_ mark: LogMark) -> RaftMessage? {
    guard mark.term <= term else { return nil }
    var message = self
    message.snapshot = mark
    return message
  }
}
