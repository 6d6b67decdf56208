import MartletBase
import MartletClient
package import MartletProto

extension KeyEntry {
  /// The entries of stored keys in an export, with the TTLs of their leases.
  package static func exporting(
    _ pairs: [Mvccpb.KeyValue],
    leases: inout LeaseLookup
  ) async throws -> [KeyEntry] {
    let statuses: [Int64: Leases.Status] = try await leases.statuses(of: pairs.lazy.map(\.lease))
    return pairs.map { pair in
      var entry = KeyEntry(key: pair.key, value: pair.value)
      guard pair.lease != 0 else { return entry }
      entry.lease = Hex.encode(pair.lease)
      entry.ttl = statuses[pair.lease]?.ttl.components.seconds
      return entry
    }
  }
}
