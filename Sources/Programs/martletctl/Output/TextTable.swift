import MartletBase

/// A table with a frame in etcdctl's layout, with centred headings and right-aligned cells.
struct TextTable {
  let headings: [String]
  var rows: [[String]] = []

  /// Cells that are longer than this are broken into several lines between words.
  static let cellWidthMax = 30

  func text() -> String {
    let wrapped: [[String]] = rows.flatMap { row -> [[String]] in
      let cells: [[String]] = row.map(Self.lines)
      return (0..<(cells.map(\.count).max() ?? 0)).map { index in
        cells.map { index < $0.count ? $0[index] : "" }
      }
    }
    return Columns.framed(headings: headings, rows: wrapped).joined(separator: "\n")
  }

  private static func lines(_ text: String) -> [String] {
    var lines: [String] = []
    for word in Printer.name(text).split(separator: " ") {
      if let last = lines.last, last.count + 1 + word.count <= cellWidthMax {
        lines[lines.count - 1] = last + " " + word
      } else {
        lines.append(String(word))
      }
    }
    return lines.isEmpty ? [""] : lines
  }
}
