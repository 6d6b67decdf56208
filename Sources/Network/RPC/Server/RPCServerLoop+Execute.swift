import NIOCore
import Synchronization

extension RPCServerLoop {
  /// Runs `body` on the event loop, or returns false if the server has been drained. From any thread.
  ///
  /// For tasks and threads that may outlive the server: scheduling on an event loop that has shut down is a fatal error.
  @discardableResult
  package func executeUnlessDrained(_ body: @escaping @Sendable () -> Void) -> Bool {
    isDrained.withLock { isDrained in
      if !isDrained { eventLoop.execute(body) }
      return !isDrained
    }
  }
}
