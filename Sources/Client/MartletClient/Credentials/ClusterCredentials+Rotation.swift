import MartletProto
import MartletRPC

extension ClusterCredentials {
  /// A rotation that has begun.
  public struct Rotation: Hashable, Sendable {
    public var header: ResponseHeader
    /// The number of the new generation.
    public var generation: UInt64
    /// The successor of this client's certificate, in PEM; nil unless a public key was given.
    public var certificate: String?
    /// The old and the new client authorities, in PEM: the content of `ca.pem` during the rotation.
    public var authorities: String
    /// Whether there was a recovery key, and there is none now.
    public var hasDiscardedRecoveryKey: Bool
  }

  /// A completed rotation.
  public struct Retirement: Hashable, Sendable {
    public var header: ResponseHeader
    /// The remaining client authority, in PEM.
    public var authorities: String
    /// The names of the members that were left behind.
    public var excludedMemberNames: [String]
  }

  /// Adds a generation of authorities. The old ones remain trusted until ``retireAuthorities(force:)``.
  ///
  /// The new generation becomes active when the members have stored it, which ``authorityStatus()`` shows. The call is
  /// not idempotent: check that status after an unknown outcome.
  ///
  /// - Parameters:
  ///   - publicKey: A public key in PEM, for which the new authority issues a successor of this client's certificate.
  ///   - recoveryPublicKey: Replaces the recovery key.
  ///   - isUrgent: Whether the rotation responds to a theft. Members that do not respond are then left behind, the
  ///     recovery key is discarded, and old certificates cannot obtain new credentials. A client with a certificate
  ///     must therefore pass `publicKey` to complete the rotation.
  /// - Returns: The new generation, with the files that this client needs to use it.
  /// - Throws: `invalidArgument` for an empty key, and `other` if the previous rotation is not complete.
  @discardableResult
  public func rotateAuthorities(
    publicKey: String? = nil,
    recoveryPublicKey: [UInt8]? = nil,
    isUrgent: Bool = false
  ) async throws(ClientError) -> Rotation {
    guard publicKey != "", recoveryPublicKey != [] else { throw Self.emptyKey }
    let request = Martletpb.RotateAuthoritiesRequest(
      isUrgent: isUrgent,
      publicKey: publicKey ?? "",
      recoveryPublicKey: recoveryPublicKey ?? []
    )
    let response = try await scope.call("Credentials/RotateAuthorities", .write) {
      attempt async throws(RPCError) in
      try await CredentialsClient(attempt.client)
        .rotateAuthorities(request, options: attempt.options)
    }
    return Rotation(
      header: ResponseHeader(response.header),
      generation: response.generation,
      certificate: response.certificate.nonEmpty,
      authorities: response.authority,
      hasDiscardedRecoveryKey: response.hasDiscardedRecoveryKey
    )
  }

  /// Ends the trust in all generations but the newest, so that their certificates and tokens stop working.
  ///
  /// This client's certificate must be from the newest generation. Without a rotation in progress, the call changes
  /// nothing. With `force`, it requires only a quorum, and leaves behind the members that do not respond. The member may
  /// first wait several seconds for the others. Returns the remaining authority, and throws `other` if a precondition is not
  /// met.
  @discardableResult
  public func retireAuthorities(force: Bool = false) async throws(ClientError) -> Retirement {
    let request = Martletpb.RetireAuthoritiesRequest(force: force)
    let response = try await scope.call("Credentials/RetireAuthorities", .write) {
      attempt async throws(RPCError) in
      try await CredentialsClient(attempt.client)
        .retireAuthorities(request, options: attempt.options)
    }
    return Retirement(
      header: ResponseHeader(response.header),
      authorities: response.authority,
      excludedMemberNames: response.excluded
    )
  }

  /// Makes backups and snapshots contain the authorities' private keys, encrypted for the holder of a ``RecoveryKey``.
  ///
  /// Store that key safely before this call. Throws `invalidArgument` for an empty key.
  public func setRecoveryKey(publicKey: [UInt8]) async throws(ClientError) {
    guard !publicKey.isEmpty else { throw Self.emptyKey }
    try await send(Martletpb.SetRecoveryKeyRequest(publicKey: publicKey))
  }

  /// Leaves the authorities' private keys out of later backups and snapshots.
  public func removeRecoveryKey() async throws(ClientError) {
    try await send(Martletpb.SetRecoveryKeyRequest())
  }

  /// The server would take an empty key for an absent one.
  private static let emptyKey: ClientError = .invalid("the public key is empty")

  private func send(_ request: Martletpb.SetRecoveryKeyRequest) async throws(ClientError) {
    _ = try await scope.call("Credentials/SetRecoveryKey", .write) {
      attempt async throws(RPCError) in
      try await CredentialsClient(attempt.client).setRecoveryKey(request, options: attempt.options)
    }
  }
}
