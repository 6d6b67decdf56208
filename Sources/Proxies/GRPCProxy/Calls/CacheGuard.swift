import MartletBase
import MartletProto
import MartletRPC
import NIOCore

/// Decides for how long cached responses may be served without the server's check of permissions:
/// until the server reports a change of users or roles, or the stream of these reports ends, and at
/// most for `period`. The period bounds the changes that no server reports: the expiry of tokens,
/// and all changes at etcd. Confined to the event loop.
final class CacheGuard: UpstreamSink {
  private static let path = "/martletpb.Permissions/Changes"
  private static let period = TimeAmount.seconds(60)

  private let upstream: Upstream
  private var stream: UpstreamCall?
  private var timer: Scheduled<Void>?
  /// Must discard the cache, and the responses to reads in flight.
  var invalidate: () -> Void = {}

  init(_ upstream: Upstream) {
    self.upstream = upstream
  }

  /// Whether responses may be cached.
  var isActive: Bool { timer != nil }

  /// Call this before forwarding a read. Both use one connection, so the server reports every change after that read.
  func activate() {
    guard !isActive else { return }
    invalidate()
    timer = upstream.eventLoop.assumeIsolated().scheduleTask(in: Self.period) { [weak self] in
      guard let self else { return }
      self.deactivate()
    }
    let call = UpstreamCall(headers: upstream.headers(Self.path, metadata: []), sink: self)
    stream = call
    call.send(SharedBytes(encoding: Martletpb.PermissionChangesRequest()))
    call.halfClose()
    upstream.start(call)
  }

  private func deactivate() {
    timer.take()?.cancel()
    stream.take()?.cancel()
    invalidate()
  }

  func upstreamReceived(_ message: UnsafeRawBufferPointer) {
    invalidate()
  }

  func upstreamEnded(_ end: CallEnd) {
    stream = nil
    if end.status.code != .unimplemented { deactivate() }
  }
}
