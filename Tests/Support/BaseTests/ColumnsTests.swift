import MartletBase
import Testing

@Suite struct ColumnsTests {
  private let rows = [["A", "BBB", "C"], ["größe", "b", "long name"]]

  @Test func theLastColumnIsNotPadded() {
    #expect(Columns.lines(rows) == ["A      BBB  C", "größe  b    long name"])
    #expect(Columns.lines(rows, aligned: .right, gap: 1) == ["    A BBB C", "größe   b long name"])
    #expect(Columns.lines([]) == [])
  }

  @Test func aFrameHasCentredHeadings() {
    let edge = "+------+-----+"
    #expect(
      Columns.framed(headings: ["A", "BBB"], rows: [["aaaa", "b"]])
        == [edge, "|  A   | BBB |", edge, "| aaaa |   b |", edge]
    )
    #expect(Columns.framed(headings: ["A"], rows: []) == ["+---+", "| A |", "+---+"])
  }

  @Test func aWideTextIsNotTruncated() {
    #expect(Columns.padded("abc", to: 2, .right) == "abc")
  }
}
