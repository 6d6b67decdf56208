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

    try await client.put("service/alice", "10.0.0.1")
    // begin
    let services = try await client.cache(TypedPrefix<String>("service/", coder: .text))
    print(services.content.count, "service, alice at", services["alice"] ?? "?")
    // end
  }
}
