package import MartletAuth
package import MartletInternalProto
package import MartletProto

// The credentials that end with a user or with its root role. Applying a change of users does not revoke them, so members
// propose these changes.
extension Martletpb.CredentialTable {
  /// Revokes the certificates whose user no longer exists, and the tokens whose issuer is no longer an administrator. `auth` must
  /// be at least as recent as the table. With a `user`, it considers only the credentials of that one.
  ///
  /// Each change names one credential, so one that is applied late cannot affect a later user of the same name.
  package func overdueRevocations(
    auth: AuthState,
    now: Int64,
    of user: String? = nil
  ) -> [Martletpb.CredentialChange] {
    // Only an issued or renewed certificate proves that its user has existed.
    let orphans: [Martletpb.CertificateRecord] = certificates.filter {
      $0.revoked == 0 && $0.expires >= now && $0.user == user ?? $0.user
        && (!$0.isDiscovered || CertificateSerial($0.serial).isSuccessor)
        && !Self.isRoot($0.user) && auth.user(AuthName($0.user.utf8)) == nil
    }
    let unbacked: [Martletpb.TokenRecord] = tokens.filter {
      $0.revoked == 0 && $0.expires >= now && (user == nil || $0.issuer?.user == user)
        && !Self.hasAdministrator($0, auth)
    }
    return orphans.map { .init(revokedSerial: $0.serial) }
      + unbacked.map { .init(revokedTokenID: $0.id) }
  }

  /// Revokes all credentials of a user who is about to be deleted, including those that have no record. Nil if that is left to
  /// `overdueRevocations`.
  package func revocation(
    deleting user: String,
    by actor: Martletpb.Actor,
    auth: AuthState
  ) -> Martletpb.CredentialChange? {
    guard authorities != nil, !Self.isRoot(user), auth.user(AuthName(user.utf8)) != nil else {
      return nil
    }
    // The caller's connection would be closed before the deletion is proposed.
    if record(of: actor.serial)?.user == user { return nil }
    // The other half is kept for the revocations that administrators request.
    guard users.count < Self.userCountMax / 2 else { return nil }
    return .init(actor: actor, revokedUser: user)
  }

  /// Whether a token with a valid signature is revoked, or will be by `overdueRevocations`.
  package func isRevoked(token id: UInt64, auth: AuthState) -> Bool {
    isRevoked(token: id) || tokens.contains { $0.id == id && !Self.hasAdministrator($0, auth) }
  }

  /// A member that has issued a token names no user.
  private static func hasAdministrator(_ token: Martletpb.TokenRecord, _ auth: AuthState) -> Bool {
    let issuer: String = token.issuer?.user ?? ""
    return issuer.isEmpty || isRoot(issuer) || auth.user(AuthName(issuer.utf8))?.isRoot == true
  }

  /// Root can be missing only while authentication is disabled, and its certificates are then needed to create it.
  private static func isRoot(_ user: String) -> Bool { user.utf8.elementsEqual(AuthState.root) }
}
