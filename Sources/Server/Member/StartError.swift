import MartletStartRules

/// Why a member did not start, for causes that have no more specific error.
public enum StartError: Error, CustomStringConvertible, Sendable {
  case notAMember(name: String)
  case listen(address: String, reason: String)
  case failed(String)
  case notReady(seconds: Int)
  /// The cluster has removed this member, whose data cannot be used again.
  case removed

  public var description: String {
    switch self {
    case .notAMember(let name): "--initial-cluster does not name this member, \(name)"
    case .listen(let address, let reason): "cannot listen on \(address): \(reason)"
    case .failed(let reason): reason
    case .removed: Refusal.removed.description
    case .notReady(let seconds): "no leader was elected within \(seconds) seconds"
    }
  }
}
