import Foundation
import MartletBase
import MartletJSONGateway
import MartletProto
import MartletTestSupport
import Testing

/// Texts that are made to be expensive. Each must end with a message or an error, and take memory
/// in proportion to its length. Work that grows faster than the input would exceed the time limit.
@Suite(.serialized, .timeLimit(.minutes(10))) struct BombTests {
  /// The length of the texts in bytes, about as long as the body of a request may be.
  static let bodyBytes = 2_800_000

  /// Converts a text; returns the length of the message in bytes, or nil when the text is refused.
  private func run(_ text: [UInt8], _ name: String = "etcdserverpb.TxnRequest") throws -> Int? {
    let type = try #require(MessageDescriptor.named(name))
    return (try? Transcoder.message(type, fromJSON: text))?.count
  }

  private func repeated(_ text: String, _ before: String = "", _ after: String = "") -> [UInt8] {
    Array((before + String(repeating: text, count: Self.bodyBytes / text.utf8.count) + after).utf8)
  }

  @Test func deepNesting() throws {
    #expect(try run(repeated("[")) == nil)
    #expect(try run(repeated(#"{"a":"#)) == nil)
    #expect(try run(repeated("[", #"{"x":"#, "]}")) == nil)
    #expect(try run(repeated(#"{"success":[{"request_txn":"#)) == nil)
  }

  @Test func deepestNestingThatIsTaken() throws {
    // Each level of transactions is three levels of JSON.
    let levels = 85
    let text =
      String(repeating: #"{"success":[{"request_txn":"#, count: levels) + "{}"
      + String(repeating: "}]}", count: levels)
    #expect(try run(Array(text.utf8)) != nil)
    let request = try parse(text, as: Etcdserverpb.TxnRequest.self)
    #expect(try json(request) == text)
  }

  /// Very long numbers, lists, objects, strings and runs of spaces.
  @Test(.optimizedBuild) func longOnes() throws {
    #expect(try run(repeated("9", #"{"limit":"#, "}"), "etcdserverpb.RangeRequest") == nil)
    #expect(try run(repeated("9", #"{"x":"#, "}"), "etcdserverpb.RangeRequest") == 0)
    #expect(try run(repeated("{},", #"{"compare":["#, "{}]}")) != nil)
    #expect(try run(repeated(#""key":"AA==","#, "{", #""z":1}"#), "etcdserverpb.RangeRequest") == 3)
    #expect(try run(repeated("[],", "[", "[]]")) == nil)
    #expect(try run(repeated("\\u0041", #"{"key":""#, #""}"#), "etcdserverpb.PutRequest") != nil)
    #expect(try run(repeated("\\", #"{"key":""#, #""}"#), "etcdserverpb.PutRequest") == nil)
    #expect(try run(repeated("\"")) == nil)
    #expect(try run(repeated(" ")) == 0)
  }

  @Test func theErrorForALongNumberIsShort() throws {
    let type = try #require(MessageDescriptor.named("etcdserverpb.RangeRequest"))
    do {
      _ = try Transcoder.message(type, fromJSON: repeated("9", #"{"limit":"#, "}"))
      Issue.record("taken")
    } catch {
      #expect(error.description.utf8.count < 200)
    }
  }

  /// Every prefix of a text, and every text with one byte changed, gives a message or an error and
  /// never a crash.
  @Test func damagedTexts() throws {
    let text = Array(
      #"{"compare":[{"key":"Zm9v","target":"VERSION","version":"-1"}],"success":[{"requestPut""#
        .utf8
    )
    let whole = text + Array(#":{"key":"\u0041A==","lease":12e3}},{"x":[true,false,null]}]}"#.utf8)
    let type = try #require(MessageDescriptor.named("etcdserverpb.TxnRequest"))
    for length in 0..<whole.count {
      _ = try? Transcoder.message(type, fromJSON: Array(whole.prefix(length)))
    }
    var random = SeededGenerator(seed: 3)
    for index in whole.indices {
      for _ in 0..<20 {
        var changed = whole
        changed[index] = UInt8(random.below(256))
        _ = try? Transcoder.message(type, fromJSON: changed)
      }
    }
  }
}
