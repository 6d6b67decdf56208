import MartletMVCC
import Testing

struct StoreInvariantTests {
  @Test func aChangeBeyondTheRevisionIsAFault() throws {
    let harness = try StoreHarness()
    _ = try harness.put("a", "1")
    #expect(harness.store.findFault() == nil)
    let index: KeyIndex = try #require(
      Mirror(reflecting: harness.store).descendant("index") as? KeyIndex
    )
    _ = Array("a".utf8).withUnsafeBytes { index.delete($0, main: 9, sub: 0) }
    #expect(harness.store.findFault() == "a key has changed after revision 2")
  }
}
