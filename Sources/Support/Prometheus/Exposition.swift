import MartletBase

/// Writes metrics in Prometheus' text format, version 0.0.4.
package enum Exposition {
  package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

  /// The text of all `families`, sorted by name. Families with the same name are merged when their
  /// types agree; otherwise only the first one is written. Families without samples are left out.
  package static func text(_ families: [MetricFamily]) -> String {
    var byName: [String: MetricFamily] = [:]
    for family in families where !family.samples.isEmpty {
      let name = family.definition.name
      guard var known = byName[name] else {
        byName[name] = family
        continue
      }
      guard known.definition.kind == family.definition.kind else { continue }
      let taken = Set(known.samples.map(\.labels))
      known.samples += family.samples.filter { !taken.contains($0.labels) }
      byName[name] = known
    }
    var text = ""
    for (_, family) in byName.sorted(by: { $0.key < $1.key }) { write(family, to: &text) }
    return text
  }

  private static func write(_ family: MetricFamily, to text: inout String) {
    let name = family.definition.name
    if !family.definition.help.isEmpty {
      text += "# HELP \(name) \(escaped(family.definition.help, quotes: false))\n"
    }
    text += "# TYPE \(name) \(family.definition.kind.rawValue)\n"
    for sample in family.samples {
      switch sample.value {
      case .number(let value):
        writeLine(name, sample.labels, number(value), to: &text)
      case .histogram(let histogram):
        write(histogram, name, sample.labels, to: &text)
      }
    }
  }

  private static func write(
    _ histogram: BucketHistogram,
    _ name: String,
    _ labels: [MetricLabel],
    to text: inout String
  ) {
    let bounds = histogram.bounds.map(bound) + ["+Inf"]
    var total: UInt64 = 0
    for (bound, count) in zip(bounds, histogram.counts) {
      total += count
      writeLine("\(name)_bucket", labels + [MetricLabel("le", bound)], String(total), to: &text)
    }
    writeLine("\(name)_sum", labels, number(histogram.sum), to: &text)
    writeLine("\(name)_count", labels, String(total), to: &text)
  }

  private static func writeLine(
    _ name: String,
    _ labels: [MetricLabel],
    _ value: String,
    to text: inout String
  ) {
    text += name
    if !labels.isEmpty {
      text += "{"
      for (index, label) in labels.enumerated() {
        if index > 0 { text += "," }
        text += "\(label.name)=\"\(escaped(label.value, quotes: true))\""
      }
      text += "}"
    }
    text += " \(value)\n"
  }

  private static func escaped(_ text: String, quotes: Bool) -> String {
    var result = ""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\\": result += #"\\"#
      case "\n": result += #"\n"#
      case "\"" where quotes: result += #"\""#
      default: result.unicodeScalars.append(scalar)
      }
    }
    return result
  }

  /// Formats a value: whole numbers without a fraction, others in their shortest decimal form.
  static func number(_ value: Double) -> String {
    if value.isNaN { return "NaN" }
    if value.isInfinite { return value < 0 ? "-Inf" : "+Inf" }
    return Int64(exactly: value).map(String.init) ?? String(value)
  }

  /// Formats the upper bound of a bucket as Go's client library does, because dashboards compare the
  /// label `le` as text: whole numbers have no fraction, and from a million on an exponent.
  static func bound(_ value: Double) -> String {
    guard value.isFinite else { return number(value) }
    guard abs(value) >= 1e21 || (abs(value) >= 1e6 && value == value.rounded()) else {
      return number(value)
    }
    var digits = Int64(exactly: value).map { String(abs($0)) } ?? ""
    guard !digits.isEmpty else { return String(value) }
    let exponent = digits.count - 1
    while digits.last == "0" { digits.removeLast() }
    let mantissa = digits.prefix(1) + (digits.count > 1 ? "." + digits.dropFirst() : "")
    return (value < 0 ? "-" : "") + mantissa + "e+" + (exponent < 10 ? "0" : "") + String(exponent)
  }
}
