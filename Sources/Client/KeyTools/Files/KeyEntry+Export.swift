import MartletBase
import MartletClient
package import MartletProto

extension KeyEntry {
  /// The entry of a stored key in an export, with the TTL of its lease.
  package init(exporting pair: Mvccpb.KeyValue, leases: inout LeaseLookup) async throws {
    self.init(key: pair.key, value: pair.value)
    guard pair.lease != 0 else { return }
    lease = Hex.encode(pair.lease)
    ttl = try await leases.status(of: pair.lease)?.ttl.components.seconds
  }
}
