import MartletMVCC
import Testing

struct StoreInvariantTests {
  @Test func aChangeBeyondTheRevisionIsAFault() throws {
    let harness = try StoreHarness()
    _ = try harness.put("a", "1")
    try harness.delete("a")
    #expect(harness.store.findFault() == nil)
    let index: KeyIndex = try #require(
      Mirror(reflecting: harness.store).descendant("index") as? KeyIndex
    )
    let tombstone = KeyChange(main: 9, sub: 0, isTombstone: true)
    _ = Array("a".utf8).withUnsafeBytes {
      index.restore($0, tombstone, createMain: 0, version: 0, pairBytes: 0, hasLease: false)
    }
    #expect(harness.store.findFault() == "a key has changed after revision 3")
  }
}
