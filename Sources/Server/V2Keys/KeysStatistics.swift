import MartletJSON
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

  func json(expirations: Int, watchers: Int) -> JSONValue {
    let counts = counts.withLock { $0 }
    let fields = zip(Kind.allCases, counts).flatMap { kind, count -> [JSONValue.Field] in
      [("\(kind)Success", .integer(count.successes)), ("\(kind)Fail", .integer(count.failures))]
    }
    return .object(
      fields + [("expireCount", .integer(expirations)), ("watchers", .integer(watchers))]
    )
  }
}
