package import MartletAuth
package import MartletInternalProto
package import MartletProto

/// The response to a client that asks for a successor of its certificate.
package enum RenewalDecision: Hashable, Sendable {
  package enum Refusal: Hashable, Sendable {
    /// The certificate is revoked, or its user is deleted.
    case ended
    case expired
    /// It was issued without `is_renewable`, or by an earlier release.
    case notRenewable
    /// It may be a thief's, and its successor would outlast the retirement.
    case urgentRotation
    case featureLevelTooLow
  }

  case notDue
  case refuse(Refusal)
  /// Sign this certificate, and release it once `change` is applied. Without a change, the table already covers it.
  case issue(Martletpb.CertificateRecord, change: Martletpb.CredentialChange?)
}

// A successor has the user and the lifetime of its predecessor, and shares the record of its family (`CertificateSerial`).
// A renewal therefore adds no record, and a revocation covers the successor whichever of the two is applied first.
extension Martletpb.CredentialTable {
  /// A family's record is extended at most once in this time, or in an eighth of a shorter lifetime.
  private static let extensionSeconds: Int64 = 60

  /// Decides the renewal of `current`, which a trusted authority has signed. `now` is in seconds since 1970.
  package func renewal(
    of current: Martletpb.CertificateRecord,
    isForced: Bool,
    auth: AuthState,
    level: FeatureLevel,
    now: Int64,
    random: UInt64
  ) -> RenewalDecision {
    guard let state = authorities, !hasEnded(current, auth: auth) else { return .refuse(.ended) }
    let lifetime: Int64 = current.expires - current.issued
    let serial = CertificateSerial(current.serial)
    guard serial.isRenewable, lifetime > 0 else { return .refuse(.notRenewable) }
    guard now <= current.expires else { return .refuse(.expired) }
    guard isForced || current.expires - now <= lifetime / 2 || current.generation < state.active
    else { return .notDue }
    let family: Martletpb.CertificateRecord? = record(of: current.serial)
    if state.isUrgent, family?.generation != state.newest { return .refuse(.urgentRotation) }
    guard level >= .teams else { return .refuse(.featureLevelTooLow) }
    var successor = Martletpb.CertificateRecord(
      serial: serial.successor(random: random).text,
      user: current.user,
      generation: max(state.active, current.generation),
      issued: now,
      expires: now + lifetime
    )
    // Copies of a certificate are renewed at the same time, and a faulty client may renew in a loop.
    if let family, successor.generation <= family.generation,
      (0...min(Self.extensionSeconds, lifetime / 8)).contains(successor.expires - family.expires)
    {
      successor.issued = family.expires - lifetime
      successor.expires = family.expires
      return .issue(successor, change: nil)
    }
    let actor = Martletpb.Actor(user: current.user, serial: current.serial)
    return .issue(
      successor,
      change: .init(actor: actor, certificates: [successor], renewed: current)
    )
  }

  /// Whether the certificate is revoked, or its user is deleted.
  func hasEnded(_ certificate: Martletpb.CertificateRecord, auth: AuthState) -> Bool {
    guard auth.user(AuthName(certificate.user.utf8)) != nil else { return true }
    guard let family = record(of: certificate.serial) else {
      return users.contains { $0.covers(certificate) }
    }
    return family.revoked != 0 || family.user != certificate.user
  }
}

extension Martletpb.CertificateRecord {
  /// Whether this certificate stays valid after all that its family's record describes.
  package func outlasts(_ family: Self) -> Bool {
    serial != family.serial && (expires > family.expires || generation > family.generation)
  }

  /// Makes a family's record last as long as `successor`. Its issuer and its revocation stay.
  mutating func extend(to successor: Self) {
    guard successor.outlasts(self) else { return }
    serial = successor.serial
    generation = max(generation, successor.generation)
    issued = max(issued, successor.issued)
    expires = max(expires, successor.expires)
  }
}
