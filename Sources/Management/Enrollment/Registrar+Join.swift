import Logging
import MartletBase
import MartletConfiguration
import MartletFlags
import MartletInternalProto
import MartletMember
import MartletMembership
package import MartletProto
package import MartletRPC
import MartletReplica
import MartletTLS
import MartletThreads

extension Registrar {
  /// Checks the signature and the expiry of a request's token. This is cheap, and is all the work that a caller without a token
  /// can cause.
  package func invitation(of request: Martletpb.JoinRequest) throws(RPCStatus) -> Invitation {
    let authorities = renewer.authorities
    let key = try keys(of: authorities.state.oldest, in: authorities).invitationKey
    guard let invitation = Invitation(secret: request.secret, verifyingWith: key) else {
      throw RPCStatus(.permissionDenied, "the token was not issued by this cluster")
    }
    guard Self.now <= invitation.expires else {
      let age = GoDuration.text(.seconds(Self.now - invitation.expires))
      throw RPCStatus(
        .permissionDenied,
        "the token expired \(age) ago. Get a new one from `martletctl member invite`"
      )
    }
    return invitation
  }

  /// Adds the caller as a learner, and gives it its credentials. A request that fails does not use up the token.
  ///
  /// The response may be lost, so the request can be repeated until the member has started, but only from the same peer URL.
  package func join(
    _ request: Martletpb.JoinRequest,
    _ invitation: Invitation
  ) async throws(RPCStatus) -> Martletpb.JoinResponse {
    guard request.adoptedID == 0 else {
      return try await adopt(MemberID(request.adoptedID), request, invitation)
    }
    try refuseDuringAdoption("add a member")
    guard SetupFlags.isName(request.name), let url = try? ServerURL(request.peerURL),
      url.scheme == .https
    else { throw .invalidArgument("the name or the peer URL is not valid") }
    guard await member.linearizableReadFailure() == nil else {
      throw .unavailable("the cluster has no quorum; see `martletctl status`")
    }
    guard request.hasEncryptionKey || !member.requiresKeyOfNewMembers else {
      throw RPCStatus(
        .failedPrecondition,
        "the cluster requires encryption at rest. Add --encryption-key-file, or allow unencrypted members "
          + "with `martletctl setting set require-encryption false`; the token is still valid"
      )
    }
    guard let wanted = request.credentials else {
      throw RPCStatus(.failedPrecondition, UpgradePath.oldPeer)
    }
    _ = try await recordedAuthorities()
    try checkIsValid(invitation)
    let applicant = Applicant(
      id: invitation.memberID,
      name: request.name,
      peerURL: url.description,
      isReadReplica: invitation.isReadReplica
    )
    let earlier: MemberID? = try earlierAttempt(of: applicant)
    if let failure = await AddressProbe.failure(at: url, expecting: request.probe) {
      throw RPCStatus(
        .failedPrecondition,
        "the cluster cannot reach this machine at \(url): \(failure). Check --address, "
          + "--peer-port and the firewall; the token is still valid"
      )
    }
    if earlier != applicant.id { try await admit(applicant, replacing: earlier) }
    var response = Martletpb.JoinResponse()
    response.header = member.memberHeader
    response.memberID = invitation.memberID.rawValue
    response.members = member.status.memberList.members.map { Etcdserverpb.Member($0) }
    // The token may have been revoked meanwhile. From now on, a rotation waits for the new member.
    try checkIsValid(invitation)
    keeper.follow()
    response.credentials = try credentials(
      wanted,
      name: request.name,
      isReadReplica: invitation.isReadReplica
    )
    response.certificateSeconds = settings.certificateValidity.components.seconds
    response.isReadReplica = invitation.isReadReplica
    return response
  }

  private func checkIsValid(_ invitation: Invitation) throws(RPCStatus) {
    let table = log.table
    if table.isRevoked(token: invitation.memberID.rawValue, auth: member.status.auth.current) {
      throw RPCStatus(
        .permissionDenied,
        "the token has been revoked. Get a new one from `martletctl member invite`"
      )
    }
    if table.authorities?.isUrgent == true { throw CredentialLog.urgentRotation }
  }

  /// The authorities with their keys, or for a read replica with its certificates.
  func credentials(
    _ request: Martletpb.MemberCredentialsRequest,
    name: String,
    isReadReplica: Bool
  ) throws(RPCStatus) -> Martletpb.MemberCredentials {
    let authorities = renewer.authorities
    _ = try keys(of: authorities.state.active, in: authorities)
    guard isReadReplica else { return authorities.message }
    guard (1...SavedSettings.addressCountMax).contains(request.hosts.count),
      request.hosts.allSatisfy({ (1...255).contains($0.utf8.count) })
    else { throw .invalidArgument("the hosts of the read replica are not valid") }
    var settings = settings
    settings.hosts = request.hosts
    let profiles = CertificateProfile.all(name: name, settings, authorities)
    do throws(TLSError) {
      return Martletpb.MemberCredentials(
        authorities: authorities.state,
        peerCertificate: try profiles[0].issue(publicKey: request.peerPublicKey),
        serverCertificate: try profiles[1].issue(publicKey: request.serverPublicKey)
      )
    } catch {
      throw .invalidArgument("\(error)")
    }
  }

  private func earlierAttempt(of applicant: Applicant) throws(RPCStatus) -> MemberID? {
    do {
      return try applicant.earlierAttempt(in: member.members)
    } catch {
      throw Self.status(for: error, of: applicant)
    }
  }

  private func admit(_ applicant: Applicant, replacing earlier: MemberID?) async throws(RPCStatus) {
    do {
      guard try await applicant.admit(replacing: earlier, at: member) else { return }
    } catch {
      throw Self.status(for: error, of: applicant)
    }
    member.logger.notice(
      "redeemed a join token",
      metadata: [
        "added-peer-id": "\(applicant.id)", "name": "\(applicant.name)",
        "peer-url": "\(applicant.peerURL)",
      ]
    )
  }

  private static func status(
    for rejection: Applicant.Rejection,
    of applicant: Applicant
  ) -> RPCStatus {
    switch rejection {
    case .tokenUsed:
      return RPCStatus(
        .permissionDenied,
        "\(rejection). Get a new one from `martletctl member invite`"
      )
    case .nameTaken:
      return RPCStatus(
        .alreadyExists,
        "the name \(applicant.name) is taken. Choose another with --name, or, if that member is lost, run "
          + "`martletctl member replace \(applicant.name)`"
      )
    case .urlTaken(let other):
      let label: String = SetupFlags.isName(other.knownName) ? other.knownName : "\(other.id)"
      return RPCStatus(
        .alreadyExists,
        "\(applicant.peerURL) belongs to member \(label). Choose another --address or --peer-port, or, if "
          + "that member is lost, run `martletctl member replace \(label)`"
      )
    case .failed(let error): return RPCStatus(error)
    }
  }
}
