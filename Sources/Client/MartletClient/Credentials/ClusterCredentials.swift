import MartletProto
import MartletRPC

#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

/// The client certificates, join tokens and certificate authorities of a cluster that was created by `martlet init`.
///
/// Every call but ``renewCertificate(force:)`` requires the root role. A cluster that was started with etcd's flags rejects them with the gRPC status 9
/// (failed precondition), and etcd with 12 (unimplemented); the error's code is `other`. Calls also throw the common
/// errors of ``ClientError``, and are idempotent unless they say otherwise.
public struct ClusterCredentials: Sendable {
  var scope: CallScope

  /// A copy with another deadline for each call; see `ClientConfiguration.deadline`.
  public func withDeadline(_ deadline: Duration?) -> ClusterCredentials {
    var copy = self
    copy.scope.deadline = deadline
    return copy
  }

  /// A new client certificate.
  public struct IssuedCertificate: Hashable, Sendable {
    public var header: ResponseHeader
    /// The certificate, in PEM.
    public var certificate: String
    /// The authorities that verify the members, in PEM: the content of `ca.pem`.
    public var authorities: String
    /// The serial number, in hexadecimal.
    public var serial: String?
    public var expires: Date
  }

  /// A new join token.
  public struct Invitation: Hashable, Sendable, CustomStringConvertible {
    public var header: ResponseHeader
    /// The secret argument of `martlet join`.
    public var token: String
    /// The ID of the token, and of the member that it admits.
    public var id: MemberID?
    public var expires: Date

    /// Omits the secret.
    public var description: String { "Invitation(\(id?.description ?? "unknown ID"))" }
  }

  /// Issues a client certificate for an existing user; throws `userNotFound` for any other.
  ///
  /// `publicKey` is in PEM, such as that of a new ``KeyPair``. `ttl` is rounded up to whole seconds; the default is a
  /// year. Throws `invalidArgument` unless it is positive. Not idempotent: each call returns another valid certificate.
  ///
  /// Its holder can renew the certificate only if `ttl` is nil.
  public func issueCertificate(
    for user: String,
    publicKey: String,
    ttl: Duration? = nil
  ) async throws(ClientError) -> IssuedCertificate {
    try await issueCertificate(for: user, publicKey: publicKey, ttl: ttl, isRenewable: ttl == nil)
  }

  /// As ``issueCertificate(for:publicKey:ttl:)``. `isRenewable` says whether the holder may call ``renewCertificate(force:)``.
  /// A member of Martlet 0.7 issues no renewable certificates.
  public func issueCertificate(
    for user: String,
    publicKey: String,
    ttl: Duration? = nil,
    isRenewable: Bool
  ) async throws(ClientError) -> IssuedCertificate {
    let request = Martletpb.IssueCertificateRequest(
      user: user,
      publicKey: publicKey,
      ttl: try Self.seconds(ttl),
      isRenewable: isRenewable
    )
    let response: Martletpb.IssueCertificateResponse
    do throws(ClientError) {
      response = try await scope.call("Enrollment/IssueCertificate", .write) {
        attempt async throws(RPCError) in
        try await EnrollmentClient(attempt.client)
          .issueCertificate(request, options: attempt.options)
      }
    } catch {
      // The server appends advice to etcd's text, which the table of messages then misses.
      guard error.code == .userNotFound else { throw error }
      throw ClientError(
        .userNotFound,
        error.message,
        outcome: .refused,
        grpcStatus: error.grpcStatus,
        endpoint: error.endpoint
      )
    }
    return IssuedCertificate(
      header: ResponseHeader(response.header),
      certificate: response.certificate,
      authorities: response.authority,
      serial: response.serial.nonEmpty,
      expires: Date(seconds: response.expires)
    )
  }

  /// Creates a token with which one new member can join.
  ///
  /// `ttl` is rounded up to whole seconds; the default is an hour. Throws `invalidArgument` unless it is positive. Not
  /// idempotent: each call returns another valid token.
  public func invite(
    ttl: Duration? = nil,
    isReadReplica: Bool = false
  ) async throws(ClientError) -> Invitation {
    let request = Martletpb.InviteRequest(ttl: try Self.seconds(ttl), isReadReplica: isReadReplica)
    let response = try await scope.call("Enrollment/Invite", .write) {
      attempt async throws(RPCError) in
      try await EnrollmentClient(attempt.client).invite(request, options: attempt.options)
    }
    return Invitation(
      header: ResponseHeader(response.header),
      token: response.token,
      id: response.id == 0 ? nil : MemberID(rawValue: response.id),
      expires: Date(seconds: response.expires)
    )
  }

  /// The recorded client certificates, including revoked ones, in the order in which they were recorded.
  public func certificates() async throws(ClientError) -> [Certificate] {
    let response = try await scope.call("Credentials/ListCertificates", .read) {
      attempt async throws(RPCError) in
      try await CredentialsClient(attempt.client)
        .listCertificates(Martletpb.ListCertificatesRequest(), options: attempt.options)
    }
    return response.certificates.map { Certificate($0) }
  }

  /// The recorded join tokens, including used and revoked ones.
  public func tokens() async throws(ClientError) -> [Token] {
    let response = try await scope.call("Credentials/ListTokens", .read) {
      attempt async throws(RPCError) in
      try await CredentialsClient(attempt.client)
        .listTokens(Martletpb.ListTokensRequest(), options: attempt.options)
    }
    return response.tokens.map { Token($0) }
  }

  /// The server takes 0 for its default.
  private static func seconds(_ ttl: Duration?) throws(ClientError) -> Int64 {
    guard let ttl else { return 0 }
    guard ttl > .zero else { throw .invalid("the time to live must be positive") }
    return ttl.wholeSeconds
  }
}
