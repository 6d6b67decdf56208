import Testing

@testable import MartletV2Keys

@Suite struct NodeRecordTests {
  @Test func aPlainValueIsStoredAsItIs() {
    for text in ["", "hello", "é", "{}\n"] {
      #expect(NodeRecord(value: Array(text.utf8)).encoded == Array(text.utf8))
    }
  }

  @Test(arguments: [[], [0x41], [0xC0], [0xFF], [0x41, 0xD3], Array(repeating: 0xF4, count: 40)])
  func everyRecordComesBack(value: [UInt8]) {
    for action: NodeRecord.Action in [.set, .create, .update, .compareAndSwap, .none] {
      var record = NodeRecord(value: value, action: action)
      #expect(NodeRecord(decoding: record.encoded) == record)
      record.isRefresh = true
      record.ownsLease = true
      record.expiration = 1_700_000_000_123_456_789
      record.leaseEnd = 5
      record.createdIndex = .max
      record.modifiedIndex = 1
      #expect(NodeRecord(decoding: record.encoded) == record)
    }
  }

  @Test func foreignBytesAreAValue() {
    // Flags for more fields than there are bytes, an unknown action, and negative numbers.
    for stored: [UInt8] in [[0xD0], [1, 2, 0xF1], [0xC7], Array(repeating: 0xD0, count: 40)] {
      #expect(NodeRecord(decoding: stored) == NodeRecord(value: stored))
    }
  }
}
