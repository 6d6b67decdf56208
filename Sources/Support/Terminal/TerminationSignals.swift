import Dispatch
import Glibc

/// SIGINT and SIGTERM for programs that end in order.
package enum TerminationSignals {
  private static let queue = DispatchQueue(label: "martlet.signals")
  /// Sources stop working when they are released. Used on `queue` only.
  private nonisolated(unsafe) static var sources: [any DispatchSourceSignal] = []

  /// From this call on, the signals do not end the process, and each that comes is passed to `handler`.
  package static func handle(_ handler: @escaping @Sendable (Int32) -> Void) {
    for number in [SIGINT, SIGTERM] {
      signal(number, SIG_IGN)
      let source = DispatchSource.makeSignalSource(signal: number, queue: queue)
      source.setEventHandler { handler(number) }
      // Dispatch registers the source on another thread, and a signal that arrives before that is ignored.
      let registered = DispatchSemaphore(value: 0)
      source.setRegistrationHandler { registered.signal() }
      source.resume()
      registered.wait()
      queue.sync { sources.append(source) }
    }
  }
}
