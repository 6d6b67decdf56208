import MartletJSON
import Testing

@Suite struct JSONObjectTests {
  static func object(_ text: String) throws -> JSONObject { try JSONObject(Array(text.utf8)) }

  @Test func fieldsOfEveryKind() throws {
    let object = try Self.object(
      #" {"a": "x\n\u00fc", "b": ["1", "\t"], "c": {"a": "in", "d": [{"a": 1}]}, "d": 1.7e3, "e": true, "f": null} "#
    )
    #expect(try object.text("a") == "x\nü")
    #expect(try object.object("c")?.text("a") == "in")
    #expect(try object.integer("d") == 1700)
    #expect(try object.text("f") == nil)
    #expect(try object.text("missing") == nil)
  }

  @Test func theLastOfSeveralCounts() throws {
    #expect(try Self.object(#"{"a": 1, "b": {"a": "no"}, "\u0061": "2"}"#).text("a") == "2")
  }

  @Test func otherKindsAreRefused() throws {
    let object = try Self.object(#"{"text": "1", "number": 1.5, "list": ["a", 1], "object": {}}"#)
    #expect(throws: JSONMismatch.self) { try object.text("number") }
    #expect(throws: JSONMismatch.self) { try object.object("list") }
    #expect(throws: JSONMismatch.self) { let _: Int? = try object.integer("number") }
  }

  @Test(
    arguments: ["", " ", "[]", "1", "{", #"{"a": 1} {}"#, #"{"a": 1} x"#, #"{"a"}"#, "{'a': 1}"]
  )
  func otherTextsAreRefused(text: String) {
    #expect(throws: JSONMismatch.self) { try Self.object(text) }
  }

  @Test func onlyUTF8IsTaken() {
    #expect(throws: JSONMismatch.self) {
      try JSONObject(Array(#"{"a": ""#.utf8) + [0xFF] + Array(#""}"#.utf8))
    }
  }

  @Test func equivalentNamesStayDistinct() throws {
    let fields = try Self.object(#"{"\u00e9": {}, "e\u0301": {}}"#).objects()
    #expect(fields.map { Array($0.name.utf8) } == [[0xC3, 0xA9], [0x65, 0xCC, 0x81]])
  }
}
