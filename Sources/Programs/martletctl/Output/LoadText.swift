import MartletBase
import MartletHealth
import MartletKeyTools
import MartletProto
import MartletTerminal

/// The tables of `top --by` and `slow`.
struct LoadText {
  let printer: Printer

  func table(_ report: TopReport) -> TextTable {
    func cells(_ row: Martletpb.LoadRow, _ name: String) -> [String] {
      let bound = row.requestsError > row.requests / 100 ? "+" : ""
      return [
        "\(Int((report.share(of: row) * 100).rounded()))%", Self.rate(row.requests) + bound,
        Self.rate(row.writes), Self.rate(row.errors), ByteCount.text(max(0, row.bytesIn / 1000)),
        ByteCount.text(max(0, row.bytesOut / 1000)), Self.duration(microseconds: row.time),
        "\(row.watchers)", Self.rate(row.events), name,
      ]
    }
    var table = TextTable(headings: [
      "SHARE", "REQUESTS/S", "WRITES/S", "ERRORS/S", "IN/S", "OUT/S", "TIME/S", "WATCHERS",
      "EVENTS/S", report.dimension.rawValue.uppercased(),
    ])
    for row in report.response.rows {
      table.rows.append(cells(row, report.label(of: row) ?? text(row.name)))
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
    let rows = [table.headings] + table.rows
    let widths = table.headings.indices.dropLast().map { column in
      rows.map { $0[column].count }.max() ?? 0
    }
    return rows.map { row in
      let figures = zip(row, widths).map { String(repeating: " ", count: $1 - $0.count) + $0 }
      return (figures + row.suffix(1)).joined(separator: "  ")
    }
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
