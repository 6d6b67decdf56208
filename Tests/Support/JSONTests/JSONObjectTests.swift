import MartletJSON
import Testing

@Suite struct JSONObjectTests {
  static func object(_ text: String) throws -> JSONObject { try JSONObject(Array(text.utf8)) }

  @Test func fieldsOfEveryKind() throws {
    let object = try Self.object(
      #" {"a": "x\n\u00fc", "b": ["1", "\t"], "c": {"a": "in", "d": [{"a": 1}]}, "d": 1.7e3, "e": true, "f": null} "#
    )
    #expect(try object.text("a") == "x\nü")
    #expect(try object.texts("b") == ["1", "\t"])
    #expect(try object.object("c")?.text("a") == "in")
    #expect(try object.integer("d") == 1700)
    #expect(try object.number("d") == 1700)
    #expect(try object.bool("e") == true)
    #expect(try object.text("f") == nil)
    #expect(try object.text("missing") == nil)
  }

  @Test func theLastOfSeveralCounts() throws {
    #expect(try Self.object(#"{"a": 1, "b": {"a": "no"}, "\u0061": "2"}"#).text("a") == "2")
  }

  @Test func otherKindsAreRefused() throws {
    let object = try Self.object(#"{"text": "1", "number": 1.5, "list": ["a", 1], "object": {}}"#)
    #expect(throws: JSONObject.Mismatch.self) { try object.text("number") }
    #expect(throws: JSONObject.Mismatch.self) { try object.texts("text") }
    #expect(throws: JSONObject.Mismatch.self) { try object.texts("list") }
    #expect(throws: JSONObject.Mismatch.self) { try object.object("list") }
    #expect(throws: JSONObject.Mismatch.self) { try object.bool("object") }
    #expect(throws: JSONObject.Mismatch.self) { try object.number("text") }
    #expect(throws: JSONObject.Mismatch.self) { let _: Int? = try object.integer("number") }
  }

  @Test(
    arguments: ["", " ", "[]", "1", "{", #"{"a": 1} {}"#, #"{"a": 1} x"#, #"{"a"}"#, "{'a': 1}"]
  )
  func otherTextsAreRefused(text: String) {
    #expect(throws: JSONObject.Mismatch.self) { try Self.object(text) }
  }

  @Test func onlyUTF8IsTaken() {
    #expect(throws: JSONObject.Mismatch.self) {
      try JSONObject(Array(#"{"a": ""#.utf8) + [0xFF] + Array(#""}"#.utf8))
    }
  }

  @Test func listsOfIntegers() throws {
    let object = try JSONObject(Array(#"{"a":[1,18446744073709551615],"b":["1"],"c":null}"#.utf8))
    #expect(try object.integers("a") == [1, UInt64.max])
    #expect(try object.integers("c") == [Int]?.none)
    #expect(throws: JSONObject.Mismatch.self) { try object.integers("a") as [Int64]? }
    #expect(throws: JSONObject.Mismatch.self) { try object.integers("b") as [Int]? }
  }
}
