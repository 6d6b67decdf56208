/// What the expiry of a client certificate means for its user. `status`, the console and the metric all derive from it.
package enum ClientCertificateState: String, Sendable {
  /// No renewal is due.
  case valid = "valid"
  /// It expires soon, but no client has used it recently.
  case unused = "unused"
  /// It is in use, and expires soon.
  case expiring = "expiring"
  /// It has expired, and a client still needs it.
  case lockedOut = "locked-out"
  /// It has expired, and no client has missed it recently.
  case expired = "expired"

  /// A renewal is due this long before the expiry, but only in the last quarter of the validity.
  package static let noticeSecondsMax: Int64 = 30 * 86_400
  /// A shorter notice would leave an operator no time to act. Such a certificate is meant to expire, or a program renews it.
  private static let noticeSecondsMin: Int64 = 86_400
  /// How long a use counts before the expiry. This covers a weekly job.
  private static let useSeconds: Int64 = 8 * 86_400
  /// How long a rejected connection counts. This covers a nightly job.
  private static let rejectionSeconds: Int64 = 25 * 3600

  /// `now` is in seconds since 1970.
  package init(_ notice: Martletpb.CertificateNotice, now: Int64) {
    let record: Martletpb.CertificateRecord = notice.certificate ?? .init()
    // The times may come from another machine, so their differences must not overflow.
    let remaining: Int128 = Int128(record.expires) - Int128(now)
    let idle: Int128 = notice.isConnected ? 0 : Int128(now) - Int128(notice.lastUsed)
    let quarter: Int128 = (Int128(record.expires) - Int128(record.issued)) / 4
    if remaining < 0 {
      let isMissed: Bool = notice.lastUsed > record.expires && idle < Self.rejectionSeconds
      self = isMissed ? .lockedOut : .expired
    } else if quarter < Self.noticeSecondsMin || remaining >= quarter
      || remaining > Self.noticeSecondsMax
    {
      self = .valid
    } else {
      self = idle < Self.useSeconds ? .expiring : .unused
    }
  }

  /// Whether an operator must act.
  package var needsAction: Bool { self == .expiring || self == .lockedOut }
}

extension Martletpb.CertificateNotice {
  package var user: String { certificate?.user ?? "" }
  /// In seconds since 1970.
  package var expires: Int64 { certificate?.expires ?? 0 }
}
