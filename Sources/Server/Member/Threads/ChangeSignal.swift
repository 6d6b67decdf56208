import Synchronization

/// Wakes the tasks that wait for something to change. Thread-safe.
final class ChangeSignal: Sendable {
  private let observers = Mutex<[AsyncStream<Void>.Continuation]>([])

  /// Yields at once, and after each `notify`. Notifications that its one reader has missed are merged.
  var changes: AsyncStream<Void> {
    let (stream, observer) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    observers.withLock { $0.append(observer) }
    observer.yield()
    return stream
  }

  func notify() {
    observers.withLock { observers in
      observers.removeAll { if case .terminated = $0.yield() { true } else { false } }
    }
  }
}
