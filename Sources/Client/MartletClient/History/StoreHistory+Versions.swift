extension StoreHistory {
  /// One change of a key.
  public struct Version: Sendable {
    public var revision: Int64
    /// The key after the change; nil for a deletion.
    public var keyValue: KeyValue?
    /// Nil if the server has not recorded it, as with etcd.
    public var origin: Origin?
  }

  /// The latest `limit` changes of a key that are not compacted, the oldest first. They include deletions, and the versions before
  /// them. Requires the permission to read the key, and also works with etcd.
  ///
  /// Up to 100 versions of an existing key take about one read each, several at a time. For more, and for those before the key's creation, the member
  /// searches its whole history, which can take longer than the deadline. Throws `invalidArgument` unless `limit` is positive.
  public func versions(
    of key: some BytesConvertible,
    limit: Int = 100
  ) async throws(ClientError) -> [Version] {
    guard limit > 0 else { throw .invalid("the limit must be at least 1, but is \(limit)") }
    let key: [UInt8] = key.bytes
    var versions: [Version] = try await changes(of: key, limit: limit).map { change in
      guard case .put(let pair) = change else { return Version(revision: change.revision) }
      return Version(revision: change.revision, keyValue: KeyValue(pair, scope))
    }
    do {
      for (index, origin) in try await origins(of: versions.map { (key, $0.revision) }).enumerated()
      {
        versions[index].origin = origin
      }
    } catch {
      guard error.isUnimplemented else { throw error }
    }
    return versions
  }

  private func changes(of key: [UInt8], limit: Int) async throws(ClientError) -> [KeyChanges.Change]
  {
    var patient: CallScope = scope
    // The many reads would otherwise exceed a user's rate limit halfway, again and again.
    patient.retriesOverRate = true
    let reader = KeyChanges(connection: UnprefixedHistory(patient), key: scope.key(key))
    let changes = try await withTimeLimit(scope.deadline) { () async throws(ClientError) in
      do {
        return try await reader.last(limit)
      } catch {
        throw error as? ClientError ?? .canceled()
      }
    }
    guard let changes else {
      throw ClientError(.deadlineExceeded, "reading the key's history timed out", outcome: .notDone)
    }
    return changes
  }
}
