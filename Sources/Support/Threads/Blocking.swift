import Dispatch

/// Runs blocking work on a thread of Dispatch, so that it does not block a thread of Swift's task pool.
package enum Blocking {
  package static func run<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { continuation in
      // A serial queue gets its own thread at once. Global and concurrent queues share the threads of Swift's tasks.
      DispatchQueue(label: "martlet.blocking").async { continuation.resume(returning: work()) }
    }
  }
}
