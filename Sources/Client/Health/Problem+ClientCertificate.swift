import MartletBase
package import MartletClient
import MartletProto

extension Problem {
  /// The problem with this client's own certificate; nil if there is none. `now` is in seconds since 1970.
  package init?(own: ClientCertificate, isManaged: Bool?, now: Int64) {
    self.init(own.notice(at: now), ownFile: own.file, isManaged: isManaged, now: now)
  }

  /// The problem with any client certificate. `ownFile` is nil for another client's, and empty for one within this client's
  /// configuration. `isManaged` is nil if the cluster is unknown.
  init?(
    _ notice: Martletpb.CertificateNotice,
    ownFile: String? = nil,
    isManaged: Bool? = true,
    now: Int64
  ) {
    let state = ClientCertificateState(notice, now: now)
    guard state.needsAction || state == .unused else { return nil }
    let expiry: String = Wording.expiry(notice.expires, now: now)
    let severity: Severity = state.needsAction ? .warning : .note
    if let ownFile {
      let remedy: Remedy = Self.renewal(of: notice, in: ownFile, isManaged: isManaged)
      self.init(
        .clientCertificateExpiring,
        severity,
        "this client's certificate \(expiry)",
        [remedy]
      )
      return
    }
    let use: String =
      switch state {
      case .lockedOut: ", and a client is locked out"
      case .unused: ", but has not been used recently"
      default: ""
      }
    self.init(
      .clientCertificateExpiring,
      severity,
      "a certificate of the user \(Wording.printable(notice.user)) \(expiry)\(use)",
      Self.remedies(for: notice)
    )
  }

  /// Keeps the validity, and whether the holder may renew the certificate. The defaults are a year, and renewable without `--ttl`.
  static func issueCommand(_ notice: Martletpb.CertificateNotice) -> String {
    let seconds: Int128 = Int128(notice.expires) - Int128(notice.certificate?.issued ?? 0)
    let hours: Int128 = max(1, (seconds + 1800) / 3600)
    let isRenewable: Bool = CertificateSerial(notice.certificate?.serial ?? "").isRenewable
    let flags: String =
      hours == 365 * 24
      ? (isRenewable ? "" : " --renewable=false")
      : " --ttl \(hours)h" + (isRenewable ? " --renewable" : "")
    return "martletctl user certificate \(ShellText.argument(notice.user, or: "NAME")) --force"
      + flags
  }

  private static func remedies(for notice: Martletpb.CertificateNotice) -> [Remedy] {
    let serial = ShellText.argument(
      String(notice.certificate?.serial.prefix(16) ?? ""),
      or: "SERIAL"
    )
    let text: String =
      notice.hasSuccessor
      ? "A later certificate exists. Give it to the client that still uses this one, and restart that client; this problem ends within ten minutes. Or issue another:"
      : "Issue a new one, and give it to the client:"
    // The cluster may have no record to revoke.
    let mayBeUnrecorded: Bool =
      notice.certificate?.isDiscovered == true && notice.lastUsed > notice.expires
    let alternative: String =
      mayBeUnrecorded
      ? "stop the client instead; this problem ends a day later"
      : "run `martletctl certificate revoke \(serial)` instead"
    return [.init(text, issueCommand(notice)), .init("If it is no longer needed, \(alternative).")]
  }

  private static func renewal(
    of notice: Martletpb.CertificateNotice,
    in file: String,
    isManaged: Bool?
  ) -> Remedy {
    let replaced: String =
      file.isEmpty ? "the certificate in the configuration file" : Wording.printable(file)
    let replace: String = "Replace \(replaced) and its key."
    guard isManaged != false else { return .init(replace) }
    let lead: String =
      isManaged == nil ? "\(replace) In a managed cluster, this" : "\(replace) This"
    guard notice.user != "root" || !file.isEmpty else {
      return .init("\(lead) writes a new file on a member's machine:", Remedy.adminConfigCommand)
    }
    return .init(
      "\(lead) command of an administrator issues a new one:",
      issueCommand(notice) + (file.isEmpty ? " --output-config FILE" : "")
    )
  }
}
