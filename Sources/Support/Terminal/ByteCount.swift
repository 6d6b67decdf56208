/// Formats sizes in bytes for people to read.
package enum ByteCount {
  private static let units = ["B", "kB", "MB", "GB", "TB", "PB", "EB"]

  /// The size in units of powers of 1000 with two significant digits, as etcd's tools print it:
  /// `20 kB`, `1.5 GB`.
  package static func text(_ bytes: some BinaryInteger) -> String {
    guard bytes >= 10 else { return "\(bytes) B" }
    var value = Double(bytes)
    var unit = 0
    while value >= 1000, unit < units.count - 1 {
      value /= 1000
      unit += 1
    }
    let tenths = Int((value * 10 + 0.5).rounded(.down))
    guard tenths >= 100 else { return "\(tenths / 10).\(tenths % 10) \(units[unit])" }
    // A tie is rounded to the even number, as by Go's `%.0f`.
    return "\(Int((Double(tenths) / 10).rounded(.toNearestOrEven))) \(units[unit])"
  }
}
