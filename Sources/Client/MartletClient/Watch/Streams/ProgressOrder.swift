import MartletProto
import MartletRPC
import Synchronization

/// Whether a member sends a progress response only after the events up to its revision.
///
/// etcd 3.4.0 to 3.4.24 and 3.5.0 to 3.5.7 respond at once, even while the watch is far behind.
package final class ProgressOrder: Sendable {
  private let known = Mutex<Bool?>(nil)

  /// The timeout of the request for a member's version.
  private static let timeout = Duration.seconds(2)

  /// Asks the member when it is not known. False when it does not say.
  func holds(at endpoint: Endpoint, _ caller: CallExecutor) async -> Bool {
    if let known = known.withLock({ $0 }) { return known }
    let request = Etcdserverpb.StatusRequest()
    let status = await caller.callOnce(at: endpoint, within: Self.timeout) {
      try await MaintenanceClient($0.client).status(request, options: $0.options)
    }
    guard let status else { return false }
    let holds = Self.holds(inRelease: status.version)
    known.withLock { $0 = holds }
    return holds
  }

  /// The member may be replaced by another release.
  func forget() {
    known.withLock { $0 = nil }
  }

  /// `version`: `3.5.16`, with what may follow.
  package static func holds(inRelease version: String) -> Bool {
    let numbers = version.split(separator: ".", maxSplits: 2).map { part in
      Int(part.prefix { $0.isASCII && $0.isNumber }) ?? 0
    }
    guard numbers.count == 3 else { return false }
    return switch (numbers[0], numbers[1]) {
    case (...2, _), (3, ...3): false
    case (3, 4): numbers[2] >= 25
    case (3, 5): numbers[2] >= 8
    default: true
    }
  }
}
