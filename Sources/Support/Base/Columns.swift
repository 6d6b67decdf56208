/// Tables of text, padded with spaces. Widths are counted in characters.
package enum Columns {
  package enum Alignment {
    case left
    case centre
    case right
  }

  /// One line for each row, with `gap` spaces between columns. The last column is not padded.
  package static func lines(
    _ rows: [[String]],
    aligned alignment: Alignment = .left,
    gap: Int = 2
  ) -> [String] {
    let widths: [Int] = widths(rows)
    return rows.map { row in
      (padded(row.dropLast(), to: widths, alignment) + row.suffix(1))
        .joined(separator: String(repeating: " ", count: gap))
    }
  }

  /// The lines of a table in etcdctl's layout: a frame, centred headings and right-aligned cells.
  package static func framed(headings: [String], rows: [[String]]) -> [String] {
    let widths: [Int] = widths([headings] + rows)
    func line(_ cells: [String], _ alignment: Alignment) -> String {
      "|" + padded(cells, to: widths, alignment).map { " \($0) |" }.joined()
    }
    let edge: String = "+" + widths.map { String(repeating: "-", count: $0 + 2) + "+" }.joined()
    let head: [String] = [edge, line(headings, .centre), edge]
    return rows.isEmpty ? head : head + rows.map { line($0, .right) } + [edge]
  }

  /// A text that is wider than `width` is unchanged.
  package static func padded(_ text: String, to width: Int, _ alignment: Alignment) -> String {
    let spaces: Int = max(0, width - text.count)
    let before: Int =
      switch alignment {
      case .left: 0
      case .centre: spaces / 2
      case .right: spaces
      }
    return String(repeating: " ", count: before) + text
      + String(repeating: " ", count: spaces - before)
  }

  private static func padded(
    _ cells: some Sequence<String>,
    to widths: [Int],
    _ alignment: Alignment
  ) -> [String] {
    zip(cells, widths).map { padded($0, to: $1, alignment) }
  }

  private static func widths(_ rows: [[String]]) -> [Int] {
    (rows.first ?? []).indices.map { column in rows.map { $0[column].count }.max() ?? 0 }
  }
}
