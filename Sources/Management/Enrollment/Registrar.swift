import Logging
import MartletAuth
import MartletBase
import MartletConfiguration
import MartletCrypto
import MartletFlags
import MartletInternalProto
package import MartletMember
import MartletMembership
package import MartletProto
package import MartletRPC
import MartletReplica
import MartletTLS
import MartletThreads

/// Admits members and clients to a managed cluster, and withdraws their access: the logic of the services Enrollment and
/// Credentials. Thread-safe, and reads no files.
package struct Registrar: Sendable {
  let member: LocalMember
  let renewer: CertificateRenewer
  package let keeper: CredentialKeeper
  let log: CredentialLog

  private static let invitationSecondsDefault: Int64 = 3600
  private static let invitationSecondsMax: Int64 = 30 * 86_400
  static let certificateSecondsDefault: Int64 = 365 * 86_400
  private static let certificateSecondsMax: Int64 = 3650 * 86_400

  /// The status of every call at a member that is not managed.
  package static let unmanaged = RPCStatus(
    .failedPrecondition,
    "this member was not created by `martlet init` or `martlet join`, so it has no certificate "
      + "authority"
  )

  package init(_ member: LocalMember, _ renewer: CertificateRenewer) {
    self.member = member
    self.renewer = renewer
    keeper = CredentialKeeper(member, renewer)
    log = CredentialLog(member: member, renewer: renewer)
  }

  var settings: ManagedSettings { renewer.certificates.settings }

  static var now: Int64 { SystemTime.wallNanoseconds / 1_000_000_000 }

  /// The client authority that has signed this member's server certificate.
  package var authority: Martletpb.AuthorityResponse {
    let certificate = renewer.authorities.state.generations[0].clientCertificate
    return Martletpb.AuthorityResponse(certificate: certificate, clock: Self.now)
  }

  /// Throws a status that makes clients try another member.
  func keys(
    of generation: UInt64,
    in authorities: Authorities
  ) throws(RPCStatus) -> Authorities.Keys {
    guard let keys = authorities.keys(of: generation) else {
      throw .unavailable(
        "this member does not have the authorities' private keys. If it is a read replica, use a voter; "
          + "otherwise see `martletctl status`"
      )
    }
    return keys
  }

  /// Returns the authorities as the table has them, once the table also has the caller's certificate. The member must
  /// have caught up with a quorum.
  func recordedAuthorities() async throws(RPCStatus) -> Authorities {
    _ = try await currentAuthorities()
    // A full table must not prevent a revocation.
    try? await log.recordDiscoveries()
    keeper.follow()
    return renewer.authorities
  }

  /// Returns the authorities as the table has them.
  func currentAuthorities() async throws(RPCStatus) -> Authorities {
    let isRecorded = await member.status.wait(atMost: log.patience) { [log, renewer] in
      log.table.authorities.map { renewer.authorities.isRelated(to: $0) } == true
    }
    guard isRecorded else {
      throw .unavailable("the log has not recorded this member's certificate authorities")
    }
    keeper.follow()
    return renewer.authorities
  }

  package func invite(
    _ request: Martletpb.InviteRequest,
    id: UInt64 = .random(in: 1 ... .max),
    by actor: Martletpb.Actor
  ) async throws(RPCStatus) -> Martletpb.InviteResponse {
    let seconds = try Self.seconds(
      request.ttl,
      default: Self.invitationSecondsDefault,
      max: Self.invitationSecondsMax
    )
    let invitation = Invitation(
      memberID: MemberID(id),
      expires: Self.now + seconds,
      isReadReplica: request.isReadReplica
    )
    let urls = clientURLs
    guard !urls.isEmpty else { throw .unavailable("no member has published an HTTPS client URL") }
    let authorities: Authorities = try await recordedAuthorities()
    if isReadReplica {
      return try await delegate(.init(actor: actor, invite: request)).invite ?? .init()
    }
    guard !authorities.state.isUrgent else { throw CredentialLog.urgentRotation }
    let keys = try keys(of: authorities.state.oldest, in: authorities)
    let secret = invitation.signed(with: keys.invitationKey)
    guard
      let fingerprint = try? CertificateAuthority.fingerprint(
        ofCertificate: keys.client.certificate
      )
    else { throw .unavailable("this member's tls/client-ca.pem must have exactly one certificate") }
    let record = Martletpb.TokenRecord(
      id: invitation.memberID.rawValue,
      issued: invitation.expires - seconds,
      expires: invitation.expires,
      isReadReplica: request.isReadReplica,
      issuer: actor
    )
    try await log.commit(.init(actor: actor, token: record))
    member.logger.notice(
      "created a join token",
      metadata: ["invited-member-id": "\(invitation.memberID)", "valid-seconds": "\(seconds)"]
    )
    return Martletpb.InviteResponse(
      header: member.memberHeader,
      token: JoinToken(fingerprint: fingerprint, secret: secret, urls: urls).text,
      expires: invitation.expires,
      id: invitation.memberID.rawValue
    )
  }

  /// The addresses for a token: this member's first, then those of the voters.
  private var clientURLs: [ServerURL] {
    let members = member.status.memberList
    let texts = (members[member.memberID]?.clientURLs ?? []) + members.voters.flatMap(\.clientURLs)
    var seen: Set<ServerURL> = []
    let urls = settings.endpoints(among: texts).compactMap { try? ServerURL($0) }
      .filter { $0.scheme == .https && seen.insert($0).inserted }
    return Array(urls.prefix(JoinToken.urlCountMax))
  }

  /// The member must have caught up with a quorum, because the user may just have been added at another member.
  package func issueCertificate(
    _ request: Martletpb.IssueCertificateRequest,
    by actor: Martletpb.Actor
  ) async throws(RPCStatus) -> Martletpb.IssueCertificateResponse {
    let seconds = try Self.seconds(
      request.ttl,
      default: Self.certificateSecondsDefault,
      max: Self.certificateSecondsMax
    )
    guard member.status.auth.current.user(AuthName(request.user.utf8)) != nil else {
      let missing = RPCStatus(RequestError(AuthError.userNotFound))
      throw RPCStatus(missing.code, "\(missing.message); create it with `martletctl user add`")
    }
    let authorities: Authorities = try await recordedAuthorities()
    if isReadReplica {
      return try await delegate(.init(actor: actor, certificate: request)).certificate ?? .init()
    }
    let (certificate, record) = try issue(
      for: request.user,
      publicKey: request.publicKey,
      seconds: seconds,
      serial: request.isRenewable ? .original() : nil,
      by: actor,
      with: keys(of: authorities.state.active, in: authorities),
      of: authorities.state
    )
    try await log.commit(.init(actor: actor, certificates: [record]))
    member.logger.notice(
      "issued a client certificate",
      metadata: [
        "user": .string(request.user), "serial": "\(record.serial)", "valid-seconds": "\(seconds)",
      ]
    )
    return Martletpb.IssueCertificateResponse(
      header: member.memberHeader,
      certificate: certificate,
      authority: authorities.trustedClients,
      expires: record.expires,
      serial: record.serial
    )
  }

  /// Signs a client certificate with `keys`, which belong to a generation of `state`.
  func issue(
    for user: String,
    publicKey: String,
    seconds: Int64 = certificateSecondsDefault,
    serial: CertificateSerial? = nil,
    by actor: Martletpb.Actor,
    with keys: Authorities.Keys,
    of state: Martletpb.AuthorityState
  ) throws(RPCStatus) -> (certificate: String, record: Martletpb.CertificateRecord) {
    do throws(TLSError) {
      let (certificate, _) = try keys.client.issueForClient(
        user: user,
        publicKey: publicKey,
        validity: .seconds(seconds),
        serial: serial?.text
      )
      var record = state.record(of: try CertificateSummary(certificate: certificate)) ?? .init()
      record.issuer = actor
      record.isDiscovered = false
      return (certificate, record)
    } catch {
      throw .invalidArgument("\(error)")
    }
  }

  private static func seconds(_ ttl: Int64, default: Int64, max: Int64) throws(RPCStatus) -> Int64 {
    guard (0...max).contains(ttl) else {
      throw .invalidArgument("the time to live must be from 1 second to \(max / 86_400) days")
    }
    return ttl == 0 ? `default` : ttl
  }
}
