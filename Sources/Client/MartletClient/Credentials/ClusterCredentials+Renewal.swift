import MartletProto
import MartletRPC
import MartletTLS

#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

extension ClusterCredentials {
  /// The client's certificate after ``ClusterCredentials/renewCertificate(force:)``.
  public struct Renewal: Hashable, Sendable {
    /// False if no renewal was due.
    public var isRenewed: Bool
    public var user: String
    /// The serial number, in hexadecimal. A renewal keeps the first 16 digits.
    public var serial: String
    public var expires: Date
  }

  /// Renews this client's own certificate if half of its lifetime has passed, or the authorities have been rotated. `force`
  /// renews it in any case. Needs no role, and is safe to repeat.
  ///
  /// The successor has the same user, key and lifetime. It replaces the certificate in its file, and the file of the
  /// authorities is updated too, so both need a writable directory. Within seconds, the client uses the successor.
  ///
  /// Throws `invalidArgument` if the client has no certificate in a file, and `other` if a file cannot be written or the
  /// cluster refuses. To have the client call this by itself, set ``ClientConfiguration/TLS/renewsCertificate``.
  @discardableResult
  public func renewCertificate(force: Bool = false) async throws(ClientError) -> Renewal {
    let files = try RenewedFiles(scope.caller.configuration.tls)
    guard let tls: TLSSource = scope.caller.endpoints.tlsSource else { throw .closed }
    let current = try await tls.withFiles(within: scope.deadline) { () throws(TLSError) in
      try files.read()
    }
    let response = try await send(.init(certificate: current.text, force: force))
    let stored: CertificateSummary = try await tls.withFiles(within: scope.deadline) {
      () throws(TLSError) in try files.store(response, replacing: current.summary)
    }
    await tls.refresh(within: scope.deadline)
    return Renewal(
      isRenewed: stored != current.summary,
      user: stored.commonName,
      serial: stored.serial,
      expires: Date(seconds: Int64(stored.notAfter))
    )
  }

  private func send(
    _ request: Martletpb.RenewCertificateRequest
  ) async throws(ClientError) -> Martletpb.RenewCertificateResponse {
    do throws(ClientError) {
      return try await scope.call("Enrollment/RenewCertificate", .repeatable) {
        attempt async throws(RPCError) in
        try await EnrollmentClient(attempt.client).renewCertificate(
          request,
          options: attempt.options
        )
      }
    } catch {
      guard error.isUnimplemented else { throw error }
      throw ClientError(
        .other,
        "this endpoint does not renew certificates; connect without a proxy to a member that runs Martlet 0.8.0 or later",
        outcome: .refused,
        grpcStatus: error.grpcStatus,
        endpoint: error.endpoint
      )
    }
  }
}
