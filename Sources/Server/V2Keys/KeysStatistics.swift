import Synchronization

/// Counts the requests to nodes that a member has answered. Thread-safe.
final class KeysStatistics: Sendable {
  /// In the order in which they are shown.
  private enum Kind: Int, CaseIterable {
    case gets
    case sets
    case delete
    case update
    case create
    case compareAndSwap
    case compareAndDelete
  }

  private let counts = Mutex(
    Array(repeating: (successes: 0, failures: 0), count: Kind.allCases.count)
  )

  func note(_ request: KeysRequest, isSuccess: Bool) {
    let kind = Self.kind(of: request).rawValue
    counts.withLock { counts in
      if isSuccess { counts[kind].successes += 1 } else { counts[kind].failures += 1 }
    }
  }

  private static func kind(of request: KeysRequest) -> Kind {
    switch request.method {
    case .get, .head: .gets
    case .delete: request.compares ? .compareAndDelete : .delete
    case .put, .post:
      switch NodeChange(request, path: request.path).kind {
      case .set: .sets
      case .create: .create
      case .update: .update
      case .compareAndSwap: .compareAndSwap
      }
    }
  }

  func json(expirations: Int, watchers: Int) -> V2JSONValue {
    let counts = counts.withLock { $0 }
    var fields = Kind.allCases.flatMap { kind -> [(name: String, value: V2JSONValue)] in
      let count = counts[kind.rawValue]
      return [
        ("\(kind)Success", .integer(Int64(count.successes))),
        ("\(kind)Fail", .integer(Int64(count.failures))),
      ]
    }
    fields.append(("expireCount", .integer(Int64(expirations))))
    fields.append(("watchers", .integer(Int64(watchers))))
    return .object(fields)
  }
}
