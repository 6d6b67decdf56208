import MartletProto
import Testing

@testable import MartletKeyTools

struct MirrorWriterTests {
  /// Each string is a revision that puts its letters; a capital letter deletes the key.
  private func joinableCount(_ revisions: [String], valueBytes: Int = 1) -> Int {
    let operations: [[Etcdserverpb.RequestOp]] = revisions.map { revision in
      revision.map { letter in
        let key: [UInt8] = Array(letter.lowercased().utf8)
        let value = [UInt8](repeating: 0, count: valueBytes)
        return letter.isUppercase ? .delete(key) : .put(.init(key: key, value: value))
      }
    }
    return MirrorWriter.joinableCount(of: operations[...], operationsMax: 4)
  }

  @Test func onlyWholeRevisionsAreJoined() {
    #expect(joinableCount(["a", "bc", "d", "e"]) == 3)
    #expect(joinableCount(["ab", "c", "de"]) == 2)
    #expect(joinableCount(["a", "b", "cd"], valueBytes: 300_000) == 2)
  }

  @Test func noKeyIsChangedTwice() {
    #expect(joinableCount(["a", "b", "ca"]) == 2)
    #expect(joinableCount(["a", "A"]) == 1)
    #expect(joinableCount(["B", "a", "b"]) == 2)
  }

  @Test func aRevisionThatIsTooLargeStaysAlone() {
    #expect(joinableCount(["abcde", "f"]) == 1)
    #expect(joinableCount(["f", "abcde"]) == 1)
  }
}
