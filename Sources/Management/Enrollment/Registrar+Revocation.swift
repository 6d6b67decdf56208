import Logging
import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMember
import MartletMembership
package import MartletProto
package import MartletRPC
import MartletReplica
import MartletTLS
import MartletThreads

// The lists of certificates and tokens, and their revocation. The member must have caught up with a quorum.
extension Registrar {
  private static let serialDigitsMin = 8
  static let userBytesMax = 256

  package func certificates() async throws(RPCStatus) -> Martletpb.ListCertificatesResponse {
    _ = try await recordedAuthorities()
    return .init(header: member.memberHeader, certificates: log.table.certificates)
  }

  package func tokens() async throws(RPCStatus) -> Martletpb.ListTokensResponse {
    _ = try await recordedAuthorities()
    let members = member.status.memberList
    return .init(header: member.memberHeader, tokens: log.table.tokens.map { $0.noting(members) })
  }

  package func revoke(
    _ request: Martletpb.RevokeRequest,
    by actor: Martletpb.Actor
  ) async throws(RPCStatus) -> Martletpb.RevokeResponse {
    let authorities = try await recordedAuthorities()
    var change = try change(for: request, authorities)
    change.actor = actor
    change.time = Self.now
    if !request.user.isEmpty, !request.dryRun {
      // Certificates have times in seconds, and those that are issued after the revocation must have a later one.
      let rest = 1_000_000_000 - SystemTime.wallNanoseconds % 1_000_000_000
      _ = await Task.pause(for: .nanoseconds(rest))
    }
    let before = log.table
    var after = try log.preview(change)
    if !request.dryRun {
      try await log.commit(change)
      after = log.table
    }
    var response = after.revocations(since: before, user: request.user, member.status.memberList)
    response.header = member.memberHeader
    response.includesCaller = response.certificates.contains { $0.includes(actor.serial) }
    if !request.dryRun {
      member.logger.notice(
        "revoked credentials",
        metadata: [
          "by": .string(actor.user), "user": .string(request.user),
          "certificates": "\(response.certificates.count)", "tokens": "\(response.tokens.count)",
        ]
      )
    }
    return response
  }

  private func change(
    for request: Martletpb.RevokeRequest,
    _ authorities: Authorities
  ) throws(RPCStatus) -> Martletpb.CredentialChange {
    let given = [
      !request.serial.isEmpty, !request.user.isEmpty, !request.certificate.isEmpty,
      request.tokenID != 0, request.allTokens,
    ]
    guard given.count(where: { $0 }) == 1 else {
      throw .invalidArgument("name exactly one certificate, one user, one token or all tokens")
    }
    if !request.serial.isEmpty { return .init(revokedSerial: try serial(request.serial)) }
    if !request.certificate.isEmpty {
      let record = try record(of: request.certificate, authorities)
      return .init(certificates: [record], revokedSerial: record.serial)
    }
    // A misspelled name would otherwise appear to have ended someone's access.
    if !request.user.isEmpty, member.status.auth.current.user(AuthName(request.user.utf8)) == nil,
      !log.table.certificates.contains(where: { $0.user == request.user })
    {
      throw RPCStatus(
        .notFound,
        "no user and no recorded certificate has this name. Revoke an unrecorded certificate of a "
          + "deleted user by its file"
      )
    }
    guard request.user.utf8.count <= Self.userBytesMax else {
      throw .invalidArgument("no certificate can have such a long user name")
    }
    if request.tokenID != 0, !log.table.tokens.contains(where: { $0.id == request.tokenID }) {
      throw RPCStatus(
        .notFound,
        "no token has this ID. Tokens of earlier releases are not recorded; revoke all tokens to "
          + "include them"
      )
    }
    return .init(
      revokedUser: request.user,
      revokedTokenID: request.tokenID,
      revokesAllTokens: request.allTokens
    )
  }

  /// The recorded serial number that begins with `text`, which may be written as OpenSSL does.
  private func serial(_ text: String) throws(RPCStatus) -> String {
    let digits = text.lowercased().filter { $0 != ":" }
    guard digits.count >= Self.serialDigitsMin, digits.allSatisfy(\.isHexDigit) else {
      throw .invalidArgument(
        "a serial number has at least \(Self.serialDigitsMin) hexadecimal digits"
      )
    }
    let matches = log.table.certificates.filter {
      $0.serial.hasPrefix(digits) || $0.includes(digits)
    }
    guard matches.allSatisfy({ $0.includes(matches[0].serial) }) else {
      throw .invalidArgument("several serial numbers begin with these digits")
    }
    guard let match = matches.first else {
      throw RPCStatus(
        .notFound,
        "no recorded certificate has this serial number. One that comes from an earlier release or "
          + "from `martlet admin-config` is recorded at its first use; revoke it by its file or its user"
      )
    }
    return match.serial
  }

  private func record(
    of certificate: String,
    _ authorities: Authorities
  ) throws(RPCStatus) -> Martletpb.CertificateRecord {
    let summary: CertificateSummary
    do {
      summary = try CertificateSummary(certificate: certificate)
    } catch {
      throw .invalidArgument("\(error)")
    }
    guard summary.issuer != summary.commonName, summary.hosts == HostNames() else {
      throw .invalidArgument(
        "this is not a client's certificate; `martletctl authority rotate` replaces those of "
          + "authorities and members"
      )
    }
    guard let record = authorities.state.record(of: summary),
      summary.commonName.utf8.count <= Self.userBytesMax, summary.serial.count <= 64
    else {
      throw .invalidArgument("the certificate is not from an authority that this cluster trusts")
    }
    return record
  }
}

extension Martletpb.TokenRecord {
  fileprivate func noting(_ members: MemberTable) -> Self {
    var token = self
    token.member = members[MemberID(id)]?.knownName ?? ""
    token.isUsed = members[MemberID(id)] != nil || members.isRemoved(MemberID(id))
    return token
  }
}

extension Martletpb.CredentialTable {
  /// The credentials that `before` had not revoked, and what was obtained with them. `user` is empty unless a user's
  /// credentials were revoked.
  fileprivate func revocations(
    since before: Self,
    user: String,
    _ members: MemberTable
  ) -> Martletpb.RevokeResponse {
    let now = Registrar.now
    let earlier = Set(before.certificates.filter { $0.revoked != 0 }.map(\.serial))
    let revoked = certificates.filter { $0.revoked != 0 && !earlier.contains($0.serial) }
    var families = Set(revoked.map { CertificateSerial($0.serial).family })
    func isMeant(_ actor: Martletpb.Actor?) -> Bool {
      actor.map {
        families.contains(CertificateSerial($0.serial).family) || !user.isEmpty && $0.user == user
      } == true
    }
    var response = Martletpb.RevokeResponse(certificates: revoked.filter { $0.expires >= now })
    // A certificate is recorded after the one that it was issued with.
    for record in certificates where isMeant(record.issuer) {
      families.insert(CertificateSerial(record.serial).family)
      if record.revoked == 0, record.expires >= now { response.derivedCertificates.append(record) }
    }
    let noted = tokens.map { $0.noting(members) }
    response.tokens = noted.filter {
      $0.revoked != 0 && !before.isRevoked(token: $0.id) && !$0.isUsed && $0.expires >= now
    }
    response.usedTokens = noted.filter { !$0.member.isEmpty && isMeant($0.issuer) }
    response.includesRecoveryKey = isMeant(authorities?.recoveryKey?.actor)
    return response
  }
}
