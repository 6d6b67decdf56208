import Configuration
import ConfigurationTesting
import MartletClient
import MartletTesting
import Testing

@Suite(.timeLimit(.minutes(1)))
struct ProviderTests {
  @Test func isCompatible() async throws {
    let values: [(name: String, text: String, other: String)] = [
      ("string", "Hello", "Other Hello"), ("int", "42", "24\r\n"), ("double", "3.14", "2.72"),
      ("bool", "true", "no"), ("bytes", "bWFnaWM=", "bWFnaWMy"),
      ("stringy/array", "Hello,World", "Hello, Swift"), ("inty/array", "42,24", "16,32"),
      ("doubly/array", "3.14,2.72", "0.9,1.8"), ("booly/array", "true,false", "0,1,YES"),
      ("byteChunky/array", "bWFnaWM=,bWFnaWMy", "bWFnaWM=,bWFnaWMy,bWFnaWM="),
    ]
    try await withTestServer { server in
      for (name, text, other) in values {
        try await server.admin.put("app/\(name)", text)
        try await server.admin.put("app/other/\(name)", other)
      }
      let provider = try await MartletProvider(server.client, prefix: "app/")
      try await ProviderCompatTest(provider: provider).runTest()
    }
  }

  @Test func watchSurvivesAnOutageAndAnInvalidValue() async throws {
    try await withTestServer { server in
      let provider = try await MartletProvider(server.client, prefix: "app/")
      let config = ConfigReader(provider: provider)
      try await config.watchInt(forKey: "http.timeout", default: 30) { updates in
        var values = updates.makeAsyncIterator()
        var seen: [Int?] = [await values.next(isolation: nil)]
        for text in ["5", "soon", "6"] {
          try await server.admin.put("app/unrelated", text)
          try await server.admin.put("app/http/timeout", text)
          seen.append(await values.next(isolation: nil))
        }
        await server.disconnect()
        try await waitUntil { !provider.status.isCurrent }
        try await server.admin.put("app/http/timeout", "7")
        try await server.compact()
        seen.append(config.int(forKey: "http.timeout"))
        server.reconnect()
        seen.append(try await config.fetchInt(forKey: "http.timeout"))
        seen.append(await values.next(isolation: nil))
        #expect(seen == [30, 5, 30, 6, 6, 7, 7])
      }
    }
  }

  @Test func snapshotsHaveWholeTransactions() async throws {
    try await withTestServer { server in
      let config = ConfigReader(provider: try await MartletProvider(server.client, prefix: "app/"))
      try await config.watchSnapshot { snapshots in
        var count = 0
        for await snapshot in snapshots.prefix(20) {
          let next = String(count + 1)
          _ = try await server.admin.commit(
            Transaction().then(.put("app/a", next), .put("app/b", next))
          )
          let pair = [snapshot.int(forKey: "a", default: 0), snapshot.int(forKey: "b", default: 0)]
          #expect(pair == [count, count])
          count += 1
        }
      }
    }
  }

  @Test func secretsAreNotPrinted() async throws {
    try await withTestServer { server in
      try await server.admin.put("app/db/password", "hunter2")
      let provider = try await MartletProvider(server.client, prefix: "app/")
      let value = try provider.value(forKey: ["db", "password"], type: .string)
      let failure = Result { try provider.value(forKey: ["db", "password"], type: .int) }
      let text = "\(value) \(failure) \(provider) \(provider.snapshot())"
      #expect(text.contains("not a valid int") && !text.contains("hunter2"))
    }
  }
}
