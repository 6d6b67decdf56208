/// Formats sizes in bytes for people to read.
package enum ByteCount {
  private static let decimalUnits: [String] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"]
  private static let binaryUnits: [String] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"]
  /// The position of the largest unit that `parse` reads.
  private static let exactUnitMax: Int = 5

  /// The size in units of powers of 1000 with two significant digits, as etcd's tools print it:
  /// `20 kB`, `1.5 GB`.
  package static func text(_ bytes: some BinaryInteger) -> String { text(bytes, isBinary: false) }

  /// Like `text`, but in powers of 1024 if `chosen`, a size that a person has chosen, is round in these: `1.0 GiB`.
  package static func text(_ bytes: Int64, like chosen: Int64) -> String {
    text(bytes, isBinary: isBinary(chosen))
  }

  /// The size in the largest unit that divides it: `10MB`, `1536MiB`, `1001B`.
  package static func exactText(_ bytes: Int64) -> String {
    let isBinary: Bool = isBinary(bytes)
    let (number, unit) = reduce(bytes, by: isBinary ? 1024 : 1000)
    return "\(number)\((isBinary ? binaryUnits : decimalUnits)[unit])"
  }

  /// Whether a size is rounder in powers of 1024 than in powers of 1000.
  package static func isBinary(_ bytes: Int64) -> Bool {
    reduce(bytes, by: 1024).number < reduce(bytes, by: 1000).number
  }

  private static func reduce(_ bytes: Int64, by base: Int64) -> (number: Int64, unit: Int) {
    var number: Int64 = bytes
    var unit: Int = 0
    while number > 0, number.isMultiple(of: base), unit < exactUnitMax {
      number /= base
      unit += 1
    }
    return (number, unit)
  }

  private static func text(_ bytes: some BinaryInteger, isBinary: Bool) -> String {
    let units: [String] = isBinary ? binaryUnits : decimalUnits
    let base: Double = isBinary ? 1024 : 1000
    guard bytes >= 10 else { return "\(bytes) B" }
    var value = Double(bytes)
    var unit = 0
    while value >= base, unit < units.count - 1 {
      value /= base
      unit += 1
    }
    let tenths = Int((value * 10 + 0.5).rounded(.down))
    guard tenths >= 100 else { return "\(tenths / 10).\(tenths % 10) \(units[unit])" }
    // A tie is rounded to the even number, as by Go's `%.0f`.
    return "\(Int((Double(tenths) / 10).rounded(.toNearestOrEven))) \(units[unit])"
  }
}
