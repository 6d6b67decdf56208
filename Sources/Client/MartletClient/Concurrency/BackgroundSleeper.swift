import MartletBase
import Synchronization

/// The pauses of background work, all of which end when the client is closed.
final class BackgroundSleeper: Sendable {
  /// Nil when the client is closed.
  private let pauses = Mutex<[ObjectIdentifier: OneShot<Void>]?>([:])

  /// Waits. False when the client has been closed, or the task is cancelled.
  func pause(for duration: Duration) async -> Bool {
    let pause = OneShot<Void>()
    let id = ObjectIdentifier(pause)
    guard pauses.withLock({ $0?[id] = pause }) != nil else { return false }
    await pause.wait(atMost: duration)
    return pauses.withLock { $0?.removeValue(forKey: id) } != nil && !Task.isCancelled
  }

  /// Ends all current and future pauses.
  func end() {
    let current: [ObjectIdentifier: OneShot<Void>] = pauses.withLock { $0.take() ?? [:] }
    for pause in current.values { pause.give() }
  }
}
