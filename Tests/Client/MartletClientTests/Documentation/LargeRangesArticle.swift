import MartletClient
import Testing

/// The examples of `LargeRanges.md`, between `// begin` and `// end`.
enum LargeRangesArticle {
  static func run(_ client: Client, _ print: Printer) async throws {
    for number in 0..<3 { try await client.put("log/\(number)", "") }

    // begin
    for try await keyValue in client.kv.stream(.prefix("log/"), RangeOptions(keysOnly: true)) {
      print(keyValue.keyText)
    }
    // end

    // begin
    let tenant = client.namespace("tenant/acme/")
    try await tenant.put("theme", "dark")
    let everything = try await tenant.range(.all)
    // end

    #expect(everything.keyValues.map(\.keyText) == ["theme"])
  }
}
