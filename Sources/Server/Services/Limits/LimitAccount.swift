import MartletProto
import Synchronization

/// The use of one limit of a user or a role on this member, for as long as that limit exists. Thread-safe.
final class LimitAccount: Sendable {
  private static let watchBurstMin: Int64 = 1000
  private static let watchBurstSeconds: Int64 = 10

  let requests = RateLimit()
  /// A separate allowance for the creation of watches, because a client that reconnects creates all of its watches at
  /// once, and etcd's clients give up those that are rejected.
  let watchBurst = RateLimit(burstSeconds: LimitAccount.watchBurstSeconds)
  let bytesRead = RateLimit()
  let bytesWritten = RateLimit()
  private let rejections = Mutex<[LimitResource: Int64]>([:])

  func configure(_ limit: Martletpb.Limit) {
    requests.set(perSecond: limit.rate)
    bytesRead.set(perSecond: limit.readRate)
    bytesWritten.set(perSecond: limit.writeRate)
    let burst: Int64 = max(limit.watches, Self.watchBurstMin)
    watchBurst.set(perSecond: (burst - 1) / Self.watchBurstSeconds + 1)
  }

  func noteRejection(by resource: LimitResource) {
    rejections.withLock { $0[resource, default: 0] += 1 }
  }

  var rejectionCounts: [LimitResource: Int64] { rejections.withLock { $0 } }
}
