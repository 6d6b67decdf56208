import MartletJSON
import Testing

@Suite struct JSONValueTests {
  @Test func fieldsKeepTheirOrderAndNilIsOmitted() {
    let value: JSONValue = [
      "z": .integer(UInt64.max), "gone": nil, "null": .null, "list": .strings(["a", "b"]),
      "inner": ["yes": .bool(true), "bytes": .bytes([1, 2])],
    ]
    #expect(
      value.text()
        == #"{"z":18446744073709551615,"null":null,"list":["a","b"],"inner":{"yes":true,"bytes":"AQI="}}"#
    )
  }

  @Test func eachFormatHasItsEscapes() {
    let text = JSONValue.string("\"\n\u{1}<\u{7f}\u{9f}\u{a0}\u{2028}\u{feff}")
    #expect(text.text(.go) == #""\"\n\u0001\u003c\#u{7f}\#u{9f}\#u{a0}\u2028\#u{feff}""#)
    #expect(text.text(.log) == #""\"\n\u0001<\u007f\u009f\#u{a0}\u2028\#u{feff}""#)
    #expect(text.text(.readable) == #""\"\n\u0001<\u007f\u009f\#u{a0}\u2028\ufeff""#)
    #expect(JSONValue.string("\r\n\t").text(.numericReturn) == #""\u000d\n\t""#)
    #expect(JSONValue.string("\\\n\u{2028}").text(.numericWhiteSpace) == #""\\\u000a\#u{2028}""#)
  }
}
