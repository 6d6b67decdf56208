import MartletBase
import MartletMVCC
import MartletProto
import Testing

/// A compaction waits for responses that read an older revision, until their pins are revoked.
struct PinRevocationTests {
  private let harness: StoreHarness
  private let everything = Pb.RangeRequest(key: [0], rangeEnd: [0])

  /// A store at revision 3.
  init() throws {
    harness = try StoreHarness()
    _ = try harness.put("a", "1")
    _ = try harness.put("b", "1")
  }

  private func compactUntilBlocked(at revision: Int64) throws {
    try harness.compact(revision)
    for _ in 0..<2 { _ = try harness.store.compactionStep(limit: 10) }
    try #require(harness.store.isCompactionBlockedByPin)
  }

  @Test func onlyReadsOfCompactedRevisionsFail() throws {
    let old = try harness.cursor(everything)
    #expect(try harness.next(old, bytesMax: 1).1)
    _ = try harness.put("b", "2")
    let new = try harness.cursor(everything)
    try compactUntilBlocked(at: 4)
    #expect(!old.isRevoked)
    harness.store.revokePins()
    try harness.finishCompaction()
    #expect(old.isRevoked && !new.isRevoked)
    #expect(throws: StoreError.compacted) { try harness.next(old, bytesMax: 1) }
    #expect(try harness.next(new, bytesMax: 1000).0.kvs.map(\.modRevision) == [2, 4])
  }

  @Test func theResponseToAChangeIsRevoked() throws {
    let request = Pb.DeleteRangeRequest(key: [0], rangeEnd: [0], prevKV: true)
    let pieces = try #require(try harness.deleteNow(request))
    try compactUntilBlocked(at: 4)
    harness.store.revokePins()
    try harness.finishCompaction()
    #expect(pieces.isRevoked)
    #expect(throws: StoreError.compacted) {
      try harness.whole(pieces, 1000) as Pb.DeleteRangeResponse
    }
  }

  @Test func aTxnPinsOnlyTheRevisionsThatItReads() throws {
    _ = try harness.put("b", "2")
    let arena = Arena()
    let txn = Pb.TxnRequest(success: [Pb.RequestOp(request: .requestRange(everything))])
    let pieces = try txn.encoded().withUnsafeBytes { bytes in
      let view = try Pb.TxnRequest.View(decoding: bytes, in: arena)
      return try harness.store.pieces(of: view, header: StoreHarness.header, reader: harness.reader)
    }
    try harness.compact(4)
    for _ in 0..<2 { _ = try harness.store.compactionStep(limit: 10) }
    try #require(!harness.store.isCompactionBlockedByPin)
    try harness.finishCompaction()
    let response: Pb.TxnResponse = try harness.whole(pieces, 1000)
    #expect(response == (try harness.txn(txn, readOnly: true)))
  }
}
