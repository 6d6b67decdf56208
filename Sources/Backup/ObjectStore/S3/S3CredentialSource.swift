/// Provides the credentials for requests: an access key if there is one, and otherwise those of the machine's role.
///
/// Amazon's SDKs prefer a web identity to the credentials file. Here the file wins, so that a member keeps its identity
/// when its machine gets a role.
enum S3CredentialSource {
  case key(AccessKeySource)
  case role(RoleSession)

  /// Makes no request. `variable` returns nil for an empty variable.
  init(
    for endpoint: S3Endpoint,
    allowsInstanceRole: Bool,
    variable: (String) -> String?
  ) throws(ObjectStoreError) {
    do {
      self = .key(try AccessKeySource(variable: variable))
    } catch {
      guard error.kind == .missing,
        let provider = try RoleProvider.select(
          region: endpoint.region,
          allowsInstanceRole: allowsInstanceRole,
          variable: variable
        )
      else { throw ObjectStoreError(.configuration, error.description) }
      self = .role(RoleSession(try RoleClient(provider, caFile: endpoint.caFile)))
    }
  }

  /// Calls `request`, and calls it once more with renewed credentials if S3 rejects those of a role.
  func use<Value>(
    isCancelled: () -> Bool,
    in request: (S3Credentials) throws -> Value
  ) throws -> Value {
    switch self {
    case .key(let source): return try request(source.current)
    case .role(let session):
      do {
        return try session.use(isCancelled: isCancelled, in: request)
      } catch let failure as S3Failure where failure.demandsNewCredentials {
        return try session.use(isCancelled: isCancelled, in: request)
      }
    }
  }
}
