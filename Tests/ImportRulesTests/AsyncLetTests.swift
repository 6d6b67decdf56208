import Foundation
import Testing

/// `concurrently` in MartletBase explains why `async let` can crash a process.
struct AsyncLetTests {
  @Test(arguments: ["Sources", "Tests"]) func noCodeUsesIt(folder: String) throws {
    let keywords = "async" + " let "
    let files = Manifest.swiftFiles(below: Manifest.root.appendingPathComponent(folder))
    #expect(files.count > 100)
    let users = try files.filter {
      strstr(try String(contentsOf: $0, encoding: .utf8), keywords) != nil
    }
    #expect(users.map(\.lastPathComponent) == [], "use `concurrently` or a task group")
  }
}
