import MartletClient
import MartletTestSupport
import Testing

@Suite(.realTime, .tags(.cluster, .timers))
struct FollowTests {
  /// "a=1" for a key, "-a" for one that is gone.
  private static func text(_ change: RangeChange) -> String {
    switch change {
    case .put(let keyValue): "\(keyValue.keyText)=\(keyValue.text)"
    case .delete(let key): "-\(String(decoding: key, as: UTF8.self))"
    }
  }

  @Test(arguments: ServerKind.available)
  func theContentComesFirstThenEachChange(server: ServerKind) async throws {
    try await server.withClient { client in
      try await client.kv.put("k/b", "1")
      try await client.kv.put("k/a", "2")
      try await client.kv.put("other", "3")
      var changes = client.follow(.prefix("k/")).makeAsyncIterator()
      var seen: [String] = []
      for _ in 0..<2 { seen.append(Self.text(try #require(try await changes.next()))) }
      try await client.kv.delete("k/b")
      try await client.kv.put("other", "4")
      try await client.kv.put("k/c", "5")
      for _ in 0..<2 { seen.append(Self.text(try #require(try await changes.next()))) }
      #expect(seen == ["k/a=2", "k/b=1", "-k/b", "k/c=5"])
    }
  }

  @Test(arguments: ServerKind.available)
  func batchesBeginWithTheContentAlsoWhenThereIsNone(server: ServerKind) async throws {
    try await server.withClient { client in
      var batches = client.follow(.prefix("k/")).batches.makeAsyncIterator()
      #expect(try await batches.next()?.changes == [])
      let revision = try await client.kv.commit(
        Transaction().then(.put("k/a", "1"), .put("k/b", "2"))
      ).revision
      let batch = try #require(try await batches.next())
      #expect(batch.changes.map(Self.text) == ["k/a=1", "k/b=2"])
      #expect(batch.revision == revision)
    }
  }

  /// The history of what happened during a break is compacted, the keys that were deleted included.
  @Test(arguments: ServerKind.available)
  func aGapIsClosedByWhatDiffers(server: ServerKind) async throws {
    try await server.run { target in
      try await withProxies(1, to: target) { proxies in
        try await withClient([target]) { writer in
          try await withClient([proxies[0].address]) { client in
            for name in ["a", "b", "c"] { try await writer.kv.put("k/\(name)", "1") }
            let cache = try await client.cache(.prefix("k/"))
            var batches = client.follow(.prefix("k/")).batches.makeAsyncIterator()
            #expect(try await batches.next()?.changes.count == 3)
            // The watch is there when it has brought something.
            try await writer.kv.put("k/c", "2")
            #expect(try await batches.next()?.changes.map(Self.text) == ["k/c=2"])

            proxies[0].set(.refuse)
            await proxies[0].cut()
            try await writer.kv.delete("k/a")
            try await writer.kv.put("k/b", "2")
            try await writer.kv.put("k/passing", "1")
            try await writer.kv.delete("k/passing")
            let last = try await writer.kv.put("k/d", "1").revision
            try await writer.kv.compact(to: last)
            proxies[0].set(.pass)

            let batch = try #require(try await batches.next())
            #expect(batch.changes.map(Self.text) == ["-k/a", "k/b=2", "k/d=1"])
            #expect(batch.revision == last)
            try await writer.kv.put("k/e", "1")
            #expect(try await batches.next()?.changes.map(Self.text) == ["k/e=1"])
            try await eventually { cache.content.revision == last + 1 }
            #expect(
              cache.content.keyValues.map { Self.text(.put($0)) } == [
                "k/b=2", "k/c=2", "k/d=1", "k/e=1",
              ]
            )
            #expect(cache.content["k/c"]?.text == "2")
            #expect(cache.content["k/a"] == nil)
          }
        }
      }
    }
  }

  @Test func anErrorEndsIt() async throws {
    try await ServerKind.martlet.run { target in
      let client = try Client(endpoints: [target])
      let cache = try await client.cache(.all)
      let following = Task { for try await _ in client.follow(.all) {} }
      #expect(cache.failure == nil)
      await client.close()
      await expectFailure(.closed) { try await following.value }
      try await eventually { cache.failure?.code == .closed }
      await expectFailure(.closed) { _ = try await client.cache(.all) }
    }
  }

  @Test func cancellationEndsIt() async throws {
    try await ServerKind.martlet.withClient { client in
      let following = Task { for try await _ in client.follow(.all) {} }
      following.cancel()
      await expectFailure(.canceled) { try await following.value }
    }
  }
}
