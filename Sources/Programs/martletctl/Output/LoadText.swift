import MartletBase
import MartletHealth
import MartletKeyTools
import MartletProto
import MartletTerminal

/// The tables of `top --by` and `slow`.
struct LoadText {
  let printer: Printer

  /// The length at which members truncate names.
  private static let nameBytesMax = 96
  /// The width up to which names take precedence over figures on a narrow screen.
  private static let nameWidthWanted = 24
  /// The columns that a narrow screen omits, the least important first, with the order that needs each.
  private static let optionalColumns: [(heading: String, order: TopReport.Order?)] = [
    ("LEASES", nil), ("EVENTS/S", .events), ("IN/S", .bytesIn), ("ERRORS/S", nil),
    ("WATCHERS", .watchers),
    ("WRITES/S", nil), ("OUT/S", .bytesOut), ("TIME/S", .time), ("REQUESTS/S", .requests),
  ]

  func table(_ report: TopReport) -> TextTable {
    let hasLeases: Bool = report.total.leases > 0
    func cells(_ row: Martletpb.LoadRow, _ name: String) -> [String] {
      let bound = row.requestsError > row.requests / 100 ? "+" : ""
      return [
        "\(Int((report.share(of: row) * 100).rounded()))%", Self.rate(row.requests) + bound,
        Self.rate(row.writes), Self.rate(row.errors), ByteCount.text(max(0, row.bytesIn / 1000)),
        ByteCount.text(max(0, row.bytesOut / 1000)), Self.duration(microseconds: row.time),
        "\(row.watchers)", Self.rate(row.events),
      ] + (hasLeases ? ["\(row.leases)", name] : [name])
    }
    let figures: [String] = [
      "SHARE", "REQUESTS/S", "WRITES/S", "ERRORS/S", "IN/S", "OUT/S", "TIME/S", "WATCHERS",
      "EVENTS/S",
    ]
    let subject: String = report.dimension.rawValue.uppercased()
    var table = TextTable(headings: figures + (hasLeases ? ["LEASES", subject] : [subject]))
    for row in report.response.rows {
      table.rows.append(cells(row, report.label(of: row) ?? name(row.name)))
      let connections = report.heavyConnections(of: row)
      // A client's only connection needs no row of its own.
      if connections.count == 1, report.share(of: connections[0]) > 0.95 * report.share(of: row) {
        table.rows[table.rows.count - 1] = cells(row, text(connections[0].name))
      } else {
        table.rows += connections.map { cells($0, "  " + text($0.name)) }
      }
    }
    table.rows.append(cells(report.total, "(total)"))
    return table
  }

  /// Quotes a name that would be invisible or look like a label, and marks one that has been truncated.
  private func name(_ bytes: [UInt8]) -> String {
    if bytes.count >= Self.nameBytesMax {
      let last = bytes.lastIndex { !UTF8.isContinuation($0) } ?? 0
      let isSplit = bytes.count - last < 4 && KeyText.scalar(bytes, at: last) == nil
      return text(bytes[last] >= 0xc0 && isSplit ? Array(bytes[..<last]) : bytes) + "…"
    }
    let space = UInt8(ascii: " ")
    let isAmbiguous =
      bytes.first == UInt8(ascii: "(") || bytes.first == space || bytes.last == space
    return isAmbiguous && !printer.isHex ? KeyText.quoted(bytes) : text(bytes)
  }

  /// The lines of a ranking that fit on `screen` above `warnings`. Omits the lightest rows and the least important
  /// columns, but never the total or the column of `order`.
  static func columns(
    _ table: TextTable,
    sortedBy order: TopReport.Order,
    on screen: Screen,
    above warnings: [String]
  ) -> [String] {
    // The headings, the total and the cursor take one row each.
    let room = max(1, screen.rows - 3 - warnings.map(screen.height).reduce(0, +))
    var table = table
    table.rows = table.rows.dropLast().prefix(room) + table.rows.suffix(1)
    for column in optionalColumns where column.order != order {
      let widths = table.headings.indices.map { index in
        ([table.headings] + table.rows).map { Screen.width(of: $0[index]) }.max() ?? 0
      }
      let figures = widths.dropLast().reduce(0) { $0 + $1 + 2 }
      if figures + min(widths.last ?? 0, nameWidthWanted) <= screen.columns { break }
      let kept = table.headings.indices.filter { table.headings[$0] != column.heading }
      table = TextTable(
        headings: kept.map { table.headings[$0] },
        rows: table.rows.map { row in kept.map { row[$0] } }
      )
    }
    return columns(table).map(screen.truncated)
  }

  /// Two lines for each request.
  func lines(_ call: Martletpb.SlowCall) -> [String] {
    let user = call.user.isEmpty ? "" : "\(text(call.user)) at "
    let client = call.address.isEmpty ? "(local)" : text(call.address)
    let phases = call.phases.map {
      "\(text($0.name)) \(Self.duration(microseconds: $0.nanoseconds / 1000))"
    }
    let sizes = [call.bytesIn, call.bytesOut].map { ByteCount.text(max(0, $0)) }
    let request = [text(call.method), range(call)].filter { !$0.isEmpty }.joined(separator: " ")
    let duration = Self.duration(microseconds: call.nanoseconds / 1000)
    let details = [
      "from \(user)\(client) by \(text(call.api)) to \(text(call.member))",
      "\(sizes[0]) in, \(sizes[1]) out", phases.joined(separator: ", "),
    ]
    return [
      "\(Timestamp(milliseconds: call.time))  \(duration)  \(request)  \(text(call.result))",
      "    " + details.filter { !$0.isEmpty }.joined(separator: "; "),
    ]
  }

  private func range(_ call: Martletpb.SlowCall) -> String {
    switch call.rangeEnd {
    case []: text(call.key)
    case RangeEnd.none: call.key == [0] ? "(all keys)" : "\(text(call.key)) --from-key"
    case RangeEnd.ofPrefix(call.key): "\(text(call.key)) --prefix"
    default: "\(text(call.key)) \(text(call.rangeEnd))"
    }
  }

  private func text(_ bytes: [UInt8]) -> String {
    String(decoding: printer.line(bytes), as: UTF8.self)
  }

  private func text(_ string: String) -> String {
    String(decoding: KeyText.line(Array(string.utf8)), as: UTF8.self)
  }

  /// Aligns the figures to the right. The name comes last, where its length does not matter.
  static func columns(_ table: TextTable) -> [String] {
    Columns.lines([table.headings] + table.rows, aligned: .right)
  }

  /// With one decimal below 10.
  private static func rate(_ thousandths: Int64) -> String {
    let tenths = Int64((Double(max(0, thousandths)) / 100).rounded())
    return tenths == 0 || tenths >= 100 ? "\((tenths + 5) / 10)" : "\(tenths / 10).\(tenths % 10)"
  }

  static func duration(microseconds: Int64) -> String {
    microseconds < 1_000_000 ? "\(rate(microseconds)) ms" : "\(rate(microseconds / 1000)) s"
  }
}
