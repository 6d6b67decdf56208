package import MartletClient
import MartletRPC

/// Looks up the remaining TTL of leases. Each lease is requested once.
package struct LeaseLookup {
  let connection: Connection
  private var known: [Int64: Leases.Status?] = [:]

  package init(_ connection: Connection) {
    self.connection = connection
  }

  /// The state of a lease; nil when it has expired or was revoked.
  package mutating func status(of lease: Int64) async throws(ClientError) -> Leases.Status? {
    if let status = known[lease] { return status }
    do throws(ClientError) {
      let leases = connection.client.leases
      let status = try await retryingOverRate { () async throws(ClientError) in
        try await leases.status(of: LeaseID(rawValue: lease))
      }
      known[lease] = .some(status)
      return status
    } catch {
      if let standbyReads = connection.standbyReads, error.kind == .leaseAtStandby {
        standbyReads.noteRead(at: error.endpoint)
      } else if error.code != .leaseNotFound {
        throw error
      }
      known[lease] = .some(nil)
      return nil
    }
  }

  /// The seconds until the lease expires; 0 if it no longer exists.
  package mutating func secondsLeft(of lease: Int64) async throws(ClientError) -> Int64 {
    try await status(of: lease)?.timeLeft.components.seconds ?? 0
  }
}

extension [UInt8] {
  /// Whether this key belongs to a lock or an election. etcd and its clients name such a key after its lease.
  func isContender(with lease: Int64) -> Bool {
    let name: ArraySlice<UInt8> = split(separator: UInt8(ascii: "/")).last ?? []
    return lease != 0 && Int64(String(decoding: name, as: UTF8.self), radix: 16) == lease
  }
}
