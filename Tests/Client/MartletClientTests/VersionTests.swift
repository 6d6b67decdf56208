import MartletClient
import MartletTestSupport
import Testing

/// `history.versions`.
@Suite(.realTime, .tags(.cluster, .timers))
struct VersionTests {
  @Test(arguments: ServerKind.available)
  func versionsSpanDeletionsAndEndAtACompaction(server: ServerKind) async throws {
    try await server.withClient { client in
      let app: Namespace = client.namespace("app/")
      func texts(limit: Int = 100) async throws -> [String?] {
        try await app.history.versions(of: "k", limit: limit).map { $0.keyValue?.text }
      }
      #expect(try await texts().isEmpty)
      var revisions: [Int64] = []
      for text in ["1", "2", nil, "3", "4"] {
        try await client.put("k", "outside")
        let header =
          if let text { try await app.put("k", text).header } else {
            try await app.delete("k").header
          }
        revisions.append(header.revision)
      }
      let all: [StoreHistory.Version] = try await app.history.versions(of: "k")
      #expect(all.map(\.revision) == revisions)
      #expect(all.compactMap { $0.keyValue?.keyText } == ["k", "k", "k", "k"])
      #expect(all.allSatisfy { ($0.origin != nil) == [.martlet, .cluster].contains(server) })
      #expect(try await texts() == ["1", "2", nil, "3", "4"])
      #expect(try await texts(limit: 3) == [nil, "3", "4"])
      #expect(try await texts(limit: 1) == ["4"])
      try await client.kv.compact(to: revisions[1])
      #expect(try await texts(limit: .max) == ["2", nil, "3", "4"])
      await expectFailure(.invalidArgument) { _ = try await texts(limit: 0) }
    }
  }

  @Test func aVersionNamesItsAuthor() async throws {
    try await ManagedMember.run { _, admin in
      try await admin.put("k", "v")
      #expect(try await admin.history.versions(of: "k").map { $0.origin?.author } == ["root"])
    }
  }
}
