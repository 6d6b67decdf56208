import MartletClient
import Testing

/// The examples of `Watching.md`, between `// begin` and `// end`.
enum WatchingArticle {
  static func run(_ client: Client, _ print: Printer) async throws {
    // begin
    let watch = try await client.watch(.prefix("account/"))
    try await client.commit(
      Transaction().then(.put("account/a", "90"), .put("account/b", "110"))
    )
    for try await batch in watch.batches {
      let changes = batch.events.map { "\($0.keyValue.keyText)=\($0.keyValue.text)" }
      print(batch.revision, changes.joined(separator: " "))
      break
    }
    // end

    // begin
    let deletions = try await client.watch(
      .prefix("session/"),
      WatchOptions(includesPrevious: true, only: .delete)
    )
    try await client.put("session/1", "alice")
    try await client.delete("session/1")
    for try await event in deletions {
      print(event.previous?.text ?? "?", "has left")
      break
    }
    // end

    try await following(client, print)

    try await client.put("service/alice", "10.0.0.1")
    // begin
    let services = try await client.cache(.prefix("service/"))
    let alice = services.content["service/alice"]
    print(services.content.count, "service, alice at", alice?.text ?? "?")
    // end
  }

  private static func following(_ client: Client, _ print: Printer) async throws {
    try await client.put("follow/a", "1")
    let following = Task {
      // begin
      for try await change in client.follow(.prefix("follow/")) {
        switch change {
        case .put(let keyValue): print(keyValue.keyText, "is", keyValue.text)
        case .delete(let key): print(String(decoding: key, as: UTF8.self), "is gone")
        }
      }
      // end
    }
    try await eventually { print.lines.last == "follow/a is 1" }
    try await client.delete("follow/a")
    try await eventually { print.lines.last == "follow/a is gone" }
    following.cancel()
    await expectFailure(.canceled) { try await following.value }
  }
}
