import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMember
package import MartletProto
import MartletRPC
import MartletReplica
import MartletTLS

/// The files with which an application connects to a managed cluster, in PEM.
package struct ApplicationCredentials: Equatable, Sendable {
  package var authorities: String
  package var certificate: String
  package var key: String

  package init(authorities: String, certificate: String, key: String) {
    self.authorities = authorities
    self.certificate = certificate
    self.key = key
  }
}

// Credentials that a member keeps valid for an application.
extension Registrar {
  /// This member as the issuer of a credential.
  package var ownActor: Martletpb.Actor { Martletpb.Actor(member: renewer.certificates.name) }

  /// `current` with the trusted authorities, and with a new certificate if its own is missing, due, revoked or from another
  /// authority. If that needs a user who has never existed, the user is created with access to `prefix`.
  package func renewing(
    _ current: ApplicationCredentials,
    user: String,
    prefix: [UInt8]
  ) async throws -> ApplicationCredentials {
    var next = current
    next.authorities = renewer.authorities.trustedClients
    guard !isValid(current, for: user) else { return next }
    await create(user: user, prefix: prefix)
    let key = try GeneratedKey()
    let issued = try await issueCertificate(
      .init(user: user, publicKey: key.publicKey),
      by: ownActor
    )
    return .init(
      authorities: issued.authority,
      certificate: issued.certificate,
      key: key.privateKey
    )
  }

  private func isValid(_ credentials: ApplicationCredentials, for user: String) -> Bool {
    guard let pair = try? CertifiedKey(certificate: credentials.certificate, key: credentials.key)
    else { return false }
    let summary = pair.summary
    let state = renewer.authorities.state
    return summary.commonName == user && summary.issuer == state.generation(state.active)?.name
      && !Revocations(log.table).contains(summary)
      && !summary.needsRenewal(
        validity: .seconds(Self.certificateSecondsDefault),
        now: Int(Self.now)
      )
  }

  /// Leaves a user or a role that exists as the administrator has made it, and does not bring back a user who was deleted.
  private func create(user: String, prefix: [UInt8]) async {
    let name = AuthName(user.utf8)
    let auth = member.status.auth.current
    let hasExisted: Bool = log.table.certificates.contains { $0.user == user && !$0.isDiscovered }
    guard auth.user(name) == nil, !hasExisted else { return }
    var requests: [(ReplicatedOperation, any Message)] = []
    if auth.role(name) == nil {
      let permission = Authpb.Permission(
        permType: .readwrite,
        key: prefix.isEmpty ? [0] : prefix,
        rangeEnd: RangeEnd.ofPrefix(prefix)
      )
      requests += [
        (.authRoleAdd, Etcdserverpb.AuthRoleAddRequest(name: user)),
        (
          .authRoleGrantPermission,
          Etcdserverpb.AuthRoleGrantPermissionRequest(name: user, perm: permission)
        ),
      ]
    }
    requests += [
      (.authUserAdd, Etcdserverpb.AuthUserAddRequest(name: user, options: .init(noPassword: true))),
      (.authUserGrantRole, Etcdserverpb.AuthUserGrantRoleRequest(user: user, role: user)),
    ]
    member.proposeOwn(requests)
    _ = await member.status.wait(atMost: log.patience) { [member] in
      member.status.auth.current.user(name)?.roles.isEmpty == false
    }
  }
}
