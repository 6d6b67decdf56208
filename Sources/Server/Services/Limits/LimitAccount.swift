import MartletProto
import Synchronization

/// The use of one limit of a user or a role on this member, for as long as that limit exists. Thread-safe.
final class LimitAccount: Sendable {
  private static let watchBurstMin: Int64 = 1000
  private static let watchBurstSeconds: Int64 = 10
  private static let deletesPerSecondMin: Int64 = 1000

  let requests = RateLimit()
  /// A separate allowance for the creation of watches, because a client that reconnects creates all of its watches at
  /// once, and etcd's clients give up those that are rejected.
  let watchBurst = RateLimit(burstSeconds: LimitAccount.watchBurstSeconds)
  let bytesRead = RateLimit()
  let bytesWritten = RateLimit()
  /// A separate allowance for deletes, so that a user whose writes are rejected can still remove keys and release locks.
  private let deletes = RateLimit()
  private let deleteBytes = RateLimit()
  private let rejections = Mutex<[LimitResource: Int64]>([:])

  func configure(_ limit: Martletpb.Limit) {
    requests.set(perSecond: limit.rate)
    bytesRead.set(perSecond: limit.readRate)
    bytesWritten.set(perSecond: limit.writeRate)
    let burst: Int64 = max(limit.watches, Self.watchBurstMin)
    watchBurst.set(perSecond: (burst - 1) / Self.watchBurstSeconds + 1)
    // A limit that leaves the bytes written unbounded never rejects a delete.
    deletes.set(perSecond: limit.writeRate > 0 ? max(limit.rate, Self.deletesPerSecondMin) : 0)
    deleteBytes.set(perSecond: limit.writeRate)
  }

  /// Takes a request from the allowance for deletes. Returns false if that is used up.
  func admitDelete(bytes: Int, at now: UInt64) -> Bool {
    guard !deleteBytes.isOverdrawn(at: now), deletes.admit(at: now) else { return false }
    deleteBytes.charge(bytes, at: now)
    return true
  }

  func noteRejection(by resource: LimitResource) {
    rejections.withLock { $0[resource, default: 0] += 1 }
  }

  var rejectionCounts: [LimitResource: Int64] { rejections.withLock { $0 } }
}
