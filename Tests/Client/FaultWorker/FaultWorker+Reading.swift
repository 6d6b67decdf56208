import MartletClient

/// The roles that follow keys. Only their creation is retried: afterwards they must survive every fault.
extension FaultWorker {
  func watch(_ prefix: String, eventsPerLoop: Int) async throws {
    while true {
      let requested: Double = now()
      let watch: Watch = try await retrying { try await client.watch(.prefix(prefix)) }
      let id: String = eventsPerLoop == .max ? "single" : "loops"
      report("watch", id, "created", watch.revision, requested)
      do {
        while true {
          for try await event in watch.prefix(eventsPerLoop) {
            report("watch", id, "event", event.revision, pair(event.keyValue))
          }
        }
      } catch {
        guard error.code == .compacted else { throw error }
        report("watch", id, "compacted")
      }
    }
  }

  func follow(_ prefix: String) async throws {
    var content: [[UInt8]: KeyValue] = [:]
    var batches = client.follow(.prefix(prefix)).batches.makeAsyncIterator()
    var next: RangeChangeBatch? = try await retrying { try await batches.next() }
    while let batch = next {
      var changes: [String] = []
      for change in batch.changes {
        switch change {
        case .put(let keyValue):
          content[keyValue.key] = keyValue
          changes.append(pair(keyValue))
        case .delete(let key):
          content[key] = nil
          changes.append(String(decoding: key, as: UTF8.self) + "=")
        }
      }
      report("follow", text(Array(content.values)), changes.joined(separator: " "), batch.revision)
      next = try await batches.next()
    }
  }

  func cache(_ prefix: String) async throws {
    let cache: TypedCache<Int> = try await retrying { try await client.cache(TypedPrefix(prefix)) }
    let content: @Sendable () -> String = { text(cache.content.entries.map { $0.keyValue }) }
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await cache.run() }
      group.addTask {
        try await repeating {
          let time: Double = now()
          try await cache.wait(for: client.put("app/own/" + name, "").revision)
          report("waited", content(), time)
        }
      }
      group.addTask {
        while true {
          // Read before the status, so that a stall cannot make the report false.
          let required: Double = now() - CacheStatus.lagMax / .seconds(1)
          if cache.status.isCurrent { report("current", content(), required) }
          try await Task.sleep(for: .milliseconds(300))
        }
      }
      try await group.next()
      group.cancelAll()
    }
  }

  func observe(_ election: String) async throws {
    for try await leader in client.elections.leaders(of: election) {
      report("leader", leader?.text ?? "", leader?.createRevision ?? 0, leader?.modRevision ?? 0)
    }
  }

  func discover(_ service: String) async throws {
    var instances: [String: String] = [:]
    for try await change in try await retrying({ try await client.discover(service) }).changes {
      switch change {
      case .put(let entry):
        instances[entry.name] = "\(entry.value.address)=\(entry.value.metadata ?? "")"
      case .delete(let name, _): instances[name] = nil
      case .invalid(let entry): throw entry.error
      }
      report("instances", instances.values.sorted().joined(separator: " "))
    }
  }
}

private func pair(_ keyValue: KeyValue) -> String { keyValue.keyText + "=" + keyValue.text }

private func text(_ keyValues: [KeyValue]) -> String {
  keyValues.map(pair).sorted().joined(separator: " ")
}
