import MartletProto
import MartletRPC

extension ClusterCredentials {
  /// The credentials to revoke.
  public struct Selection: Hashable, Sendable {
    fileprivate var request: Martletpb.RevokeRequest

    /// A recorded certificate, by its serial number or at least the first 8 digits of that.
    public static func certificate(serial: String) -> Selection {
      Selection(request: .init(serial: serial))
    }

    /// The first certificate in a PEM text, which need not be recorded. The rest of the text, such as a private key, is
    /// not sent. Throws `invalidArgument` if there is no certificate.
    public static func certificate(pem text: String) throws(ClientError) -> Selection {
      guard let start = text.firstRange(of: "-----BEGIN CERTIFICATE-----"),
        let end = text[start.upperBound...].firstRange(of: "-----END CERTIFICATE-----")
      else { throw .invalid("the text contains no certificate in PEM") }
      return Selection(request: .init(certificate: "\(text[start.lowerBound..<end.upperBound])\n"))
    }

    /// All certificates that exist for a user, including unrecorded ones.
    public static func certificates(of user: String) -> Selection {
      Selection(request: .init(user: user))
    }

    /// One join token.
    public static func token(_ id: MemberID) -> Selection {
      Selection(request: .init(tokenID: id.rawValue))
    }

    /// All join tokens, including unrecorded ones.
    public static var allTokens: Selection { Selection(request: .init(allTokens: true)) }
  }

  /// The effect of a revocation.
  public struct Revocation: Hashable, Sendable {
    public var header: ResponseHeader
    /// The recorded certificates that were valid before.
    public var certificates: [Certificate]
    /// The recorded tokens that were valid before, including those that were issued with these certificates.
    public var tokens: [Token]
    /// The certificates that were issued with the revoked ones, directly or not. They remain valid.
    public var derivedCertificates: [Certificate]
    /// The tokens that were issued with any of these certificates, and have admitted a current member.
    public var usedTokens: [Token]
    /// Whether it revokes this client's own certificate.
    public var includesCaller: Bool
    /// Whether the recovery key was set with any of these certificates. It should then be replaced.
    public var includesRecoveryKey: Bool
  }

  /// Revokes certificates or join tokens. The members close the connections of revoked certificates.
  ///
  /// With `isDryRun`, it only describes the effect. If a client revokes its own certificate, the response may be lost with
  /// the connection, and the error's outcome is `unknown`. The result lists the credentials that were still valid, so a
  /// repeated call omits those of the first.
  @discardableResult
  public func revoke(
    _ selection: Selection,
    isDryRun: Bool = false
  ) async throws(ClientError) -> Revocation {
    var request = selection.request
    request.dryRun = isDryRun
    let response = try await scope.call("Credentials/Revoke", isDryRun ? .read : .write) {
      attempt async throws(RPCError) in
      try await CredentialsClient(attempt.client).revoke(request, options: attempt.options)
    }
    return Revocation(
      header: ResponseHeader(response.header),
      certificates: response.certificates.map { Certificate($0) },
      tokens: response.tokens.map { Token($0) },
      derivedCertificates: response.derivedCertificates.map { Certificate($0) },
      usedTokens: response.usedTokens.map { Token($0) },
      includesCaller: response.includesCaller,
      includesRecoveryKey: response.includesRecoveryKey
    )
  }
}
