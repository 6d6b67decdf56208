extension KV {
  /// Sets a key that expires after `ttl` unless it is set again, by attaching it to a new lease.
  /// Servers raise a TTL below their minimum of a few seconds.
  ///
  /// The lease of an earlier such call for this key is revoked, if the user may read the key. Repeating the call restarts the
  /// TTL. Throws `leaseTTLTooLarge`.
  @discardableResult
  public func put(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    ttl: Duration,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> PutResult {
    let leases = KeyLeases(leases: Leases(scope: scope), key: scope.key(key))
    let lease = try await leases.grant(ttl: ttl)
    var result: PutResult
    do throws(ClientError) {
      do throws(ClientError) {
        result = try await put(key, value, lease: lease, returnsPrevious: true)
      } catch  where error.code == .permissionDenied && !returnsPrevious {
        result = try await put(key, value, lease: lease)
      }
    } catch {
      // A new task, because this one may be cancelled.
      if error.outcome != .unknown { Task { await leases.revokeIfUnused(lease) } }
      throw error
    }
    if let former = result.previous?.leaseID { await leases.revokeIfUnused(former) }
    if !returnsPrevious { result.previous = nil }
    return result
  }
}

/// The leases that `put(ttl:)` grants for one key. The upper half of their IDs is a hash of the key, which distinguishes
/// them from the application's leases in any process.
private struct KeyLeases {
  private let leases: Leases
  private let tag: Int64

  init(leases: Leases, key: [UInt8]) {
    self.leases = leases
    // FNV-1a. The fixed bits keep the ID positive, and away from the small ones that people choose.
    let hash: UInt32 = key.reduce(2_166_136_261) { ($0 ^ UInt32($1)) &* 16_777_619 }
    tag = Int64(hash >> 2 | 1 << 30)
  }

  func grant(ttl: Duration) async throws(ClientError) -> LeaseID {
    while true {
      let id = LeaseID(rawValue: tag << 32 | Int64.random(in: 0..<1 << 32))
      do {
        return try await leases.grantSince(ttl: ttl, id: id, .repeatable).grant.id
      } catch {
        guard error.code == .leaseExists else { throw error }
      }
    }
  }

  /// If this fails, the lease expires.
  func revokeIfUnused(_ id: LeaseID) async {
    let leases = leases.withDeadline(HeldLease.releaseTimeout)
    guard id.rawValue >> 32 == tag,
      let status = try? await leases.status(of: id, includesKeys: true),
      status.keys.isEmpty
    else { return }
    try? await leases.revoke(id)
  }
}
