import Configuration
import MartletClient

struct Jobs {
  let store: any KeyValueStore
  let config: ConfigReader
  let pending = TypedPrefix<String>("pending/", coder: .text)
  var greeting: String { config.string(forKey: "greeting", default: "Hello") }

  /// Ignores a known ID, so a caller can retry after any error.
  func submit(_ id: String, name: String) async throws {
    let ifNew = Transaction().if(.isMissing("pending/\(id)"), .isMissing("results/\(id)"))
    _ = try await store.commit(ifNew.then(.put(pending[id], name)))
  }

  /// Replaces each job with its result in one transaction, which only the leader can commit.
  func work(as leader: HeldLeadership) async throws {
    for try await case .put(let job) in try await store.cache(pending).changes {
      let finish = Transaction().if(.isUnchanged(job))
        .then(.delete(pending[job.name]), .put("results/\(job.name)", "\(greeting), \(job.value)"))
      try await leader.commit(finish)
    }
  }
}
