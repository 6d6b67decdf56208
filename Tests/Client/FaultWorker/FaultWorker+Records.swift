import Foundation
import MartletClient

extension FaultWorker {
  private struct Record: Codable {
    var userID: Int64?
    var hash: UInt64
    var ratios: [Double]
    var timeout: Int64
    var body: Data
    var labels: [String: String]
    var tags: [String]?
    var count: Int
    var seenAt: [Date]
  }

  /// Changes the record of another program. Its key names the format of its dates.
  func changeRecord(_ name: String) async {
    let formats: [String: PortableJSONCoder.DateFormat] = [
      "unixSeconds": .unixSeconds, "fractionalUnixSeconds": .fractionalUnixSeconds,
      "unixMilliseconds": .unixMilliseconds, "iso8601WithoutZone": .iso8601WithoutZone(in: .gmt),
    ]
    let key = TypedKey<Record>(
      name,
      coder: .json(dates: formats[name] ?? .iso8601, keys: .snakeCase)
    )
    do {
      guard var record = try await client.get(key) else { return report("changed", "missing") }
      record.count += 1
      record.seenAt.append(record.seenAt[0] + 90.25)
      try await client.put(key, record)
      report("changed")
    } catch {
      report("changed", error)
    }
  }
}
