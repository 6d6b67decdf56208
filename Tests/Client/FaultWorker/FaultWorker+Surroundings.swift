import Foundation
import MartletClient

/// The roles that show how the client fares in its surroundings.
extension FaultWorker {
  /// Reports each interruption of a cache, alongside a watch that begins at the next revision.
  func undisturbedCache(_ prefix: String) async throws {
    let cache: TypedCache<Int> = try await client.cache(TypedPrefix(prefix))
    let revision: Int64 = try await client.put("app/own/" + name, "").revision
    let watch = try await client.watch("app/never", WatchOptions(startRevision: revision + 1))
    report("cached")
    while true {
      if case .stale(_, let reason?) = cache.status { report("interrupted", reason) }
      // A reload takes longer.
      try await Task.sleep(for: .milliseconds(5))
      withExtendedLifetime(watch) {}
    }
  }

  /// Occupies all of Swift's threads. They must not sleep, or the runtime would start others.
  func keepThreadsBusy(for duration: Duration) async {
    let end: ContinuousClock.Instant = .now + duration
    await withDiscardingTaskGroup { group in
      for _ in 0..<256 { group.addTask { while .now < end { sched_yield() } } }
    }
    report("idle")
  }

  /// Reports each successful write, each event of the key, and the loss of a lease, as `worker.go` does.
  func probe(_ key: String) async throws {
    let watch: Watch = try await retrying { try await client.watch(key) }
    try await withThrowingDiscardingTaskGroup { group in
      group.addTask { for try await event in watch { report("event", event.keyValue.text) } }
      group.addTask {
        while !Task.isCancelled {
          try? await client.withLease(ttl: ttl) { _ in try await Task.sleep(for: .seconds(3600)) }
          report("lost")
        }
      }
      while true {
        let result = try? await client.kv.withDeadline(.seconds(1)).put("app/own/" + name, "")
        if result != nil { report("put") }
        try await Task.sleep(for: .milliseconds(200))
      }
    }
  }

  /// Holds a lock, writes, and reads each write's event. It retries nothing, so any error ends it.
  func steady(_ prefix: String) async throws {
    try await client.withLock(prefix + "lock", ttl: ttl) { lock in
      var events = try await client.watch(prefix + "steady").makeAsyncIterator()
      while true {
        let result = try await lock.commit(Transaction().then(.put(prefix + "steady", "")))
        report(try await events.next()?.revision == result.revision ? "round" : "failed")
        try await Task.sleep(for: .milliseconds(20))
      }
    }
  }

  /// Further clients, each with a watch and a lease.
  func crowd(of count: Int) async throws {
    try await withThrowingDiscardingTaskGroup { group in
      for _ in 0..<count {
        let client = try Client(configuration)
        let watch: Watch = try await retrying { try await client.watch("app/crowd") }
        group.addTask {
          try await client.withLease(ttl: ttl) { _ in
            report("joined")
            for try await _ in watch { report("event") }
          }
        }
      }
    }
  }
}
