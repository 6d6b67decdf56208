import MartletProto
import MartletRPC

/// The reads that verify that a resumed watch continues its `WatchHistory`. They need only the watch's own permission.
struct HistoryCheck {
  enum Question {
    /// Has the cluster reached the watch's revision? Its member may only be lagging.
    case reachesWatch
    case hasPairs([Mvccpb.KeyValue], Etcdserverpb.RangeRequest)
    /// Which is the current revision of the history that has replaced the watch's?
    case revisionOfRestore
    /// Is the watch's next revision compacted? A lagging member may have accepted it nevertheless.
    case isNextCompacted
    /// Which is the oldest revision that is left? No call reports it, so this is a binary search.
    case oldestRevision(compacted: Int64, readable: Int64?)
  }

  private let key: [UInt8]
  private let revision: Int64
  private var questions: [Question]
  /// Whether a standby has rejected the linearizable form of a read.
  private var isAtStandby: Bool = false

  /// `memberRevision` is that of the member at which `watch` has resumed.
  init(_ history: WatchHistory, of watch: Etcdserverpb.WatchCreateRequest, memberRevision: Int64) {
    key = watch.key
    revision = history.revision
    questions = (memberRevision < revision ? [.reachesWatch] : []) + history.comparisons(for: watch)
  }

  /// The next read; nil when the history is verified.
  var request: Etcdserverpb.RangeRequest? {
    var request = Etcdserverpb.RangeRequest(key: key, keysOnly: true)
    switch questions.first {
    case nil: return nil
    case .reachesWatch, .revisionOfRestore, .oldestRevision(_, nil): break
    case .hasPairs(_, let comparison): request = comparison
    case .isNextCompacted: request.revision = revision + 1
    case .oldestRevision(let compacted, let readable?):
      request.revision = compacted + (readable - compacted) / 2
    }
    request.serializable = isAtStandby
    return request
  }

  /// Takes the response to `request`. After a transient error, the read is repeated; any other ends the watch.
  mutating func take(_ response: Etcdserverpb.RangeResponse) throws(ClientError) {
    let current: Int64 = response.header?.revision ?? 0
    switch questions[0] {
    case .reachesWatch where current < revision:
      throw exchange(&isAtStandby, with: false) ? .standbyIsBehind : .historyReplaced(at: current)
    case .hasPairs(let expected, _) where response.kvs != expected:
      throw .historyReplaced(at: current)
    case .revisionOfRestore: throw .historyReplaced(at: current)
    case .oldestRevision(let compacted, nil): try search(compacted: compacted, readable: current)
    case .oldestRevision(let compacted, _):
      try search(compacted: compacted, readable: request?.revision ?? current)
    case .reachesWatch, .hasPairs, .isNextCompacted: questions.removeFirst()
    }
  }

  /// Takes the failure of `request`, and throws as the other `take` does.
  mutating func take(_ failure: ClientError) throws(ClientError) {
    switch (questions[0], failure.code) {
    case (.hasPairs, .compacted): questions[0] = .isNextCompacted
    case (.hasPairs, .futureRevision):
      if exchange(&isAtStandby, with: false) { throw .standbyIsBehind }
      questions[0] = .revisionOfRestore
    case (.isNextCompacted, .futureRevision): questions.removeFirst()
    case (.isNextCompacted, .compacted):
      questions[0] = .oldestRevision(compacted: revision + 1, readable: nil)
    case (.oldestRevision(_, let readable?), .compacted):
      try search(compacted: request?.revision ?? readable, readable: readable)
    case (.oldestRevision, .futureRevision): questions[0] = .revisionOfRestore
    default:
      guard failure.kind == .readAtStandby, !isAtStandby else { throw failure }
      isAtStandby = true
    }
  }

  private mutating func search(compacted: Int64, readable: Int64) throws(ClientError) {
    guard readable > compacted, readable - compacted > 1 else {
      throw ClientError(reason: "", endpoint: nil, compactRevision: readable)
    }
    questions[0] = .oldestRevision(compacted: compacted, readable: readable)
  }
}
