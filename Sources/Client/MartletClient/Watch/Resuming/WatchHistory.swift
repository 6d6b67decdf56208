import MartletProto

/// What a watch has seen of the store's history. It shows whether a restore has replaced that history during an interruption.
struct WatchHistory {
  /// The latest revision that the watch has passed.
  var revision: Int64 = 0
  /// No key was written after this revision, up to `revision`. Nil if the watch would not know.
  var quietSince: Int64?
  /// The latest event, if that is a deletion. It proves little, because another history may lack the key too.
  private var deletion: Mvccpb.KeyValue?
  private var put: Mvccpb.KeyValue?

  mutating func record(_ events: [Mvccpb.Event]) {
    guard let last = events.last else { return }
    deletion = last.type == .delete ? last.kv : nil
    put = events.last { $0.type != .delete }?.kv ?? put
    if quietSince != nil { quietSince = last.kv?.modRevision }
  }

  /// The reads whose results follow from the events of `watch`.
  func comparisons(for watch: Etcdserverpb.WatchCreateRequest) -> [HistoryCheck.Question] {
    var questions: [HistoryCheck.Question] = []
    if let put {
      questions.append(.hasPairs([put], .init(key: put.key, revision: put.modRevision)))
    }
    if let deletion {
      questions.append(.hasPairs([], .init(key: deletion.key, revision: deletion.modRevision)))
    }
    if let quietSince, quietSince < revision {
      let newer = Etcdserverpb.RangeRequest(
        key: watch.key,
        rangeEnd: watch.rangeEnd,
        limit: 1,
        revision: revision,
        keysOnly: true,
        minModRevision: quietSince + 1
      )
      questions.append(.hasPairs([], newer))
    }
    return questions
  }
}

extension ClientError {
  /// The error for a replaced history, as after a restore with `--mark-compacted`. `revision` is the store's current one.
  static func historyReplaced(at revision: Int64) -> ClientError {
    ClientError(
      .compacted,
      "the cluster was restored to an earlier state; read the keys again",
      outcome: .refused,
      compactRevision: revision
    )
  }

  static func interrupted(_ reason: String) -> ClientError {
    ClientError(.unavailable, reason, outcome: .notDone)
  }

  /// A standby cannot confirm the cluster's revision, so its older one is no evidence of a restore.
  static let standbyIsBehind: ClientError = .interrupted("the standby has not caught up")
}
