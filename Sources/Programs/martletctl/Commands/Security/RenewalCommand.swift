import FoundationEssentials
import MartletBase
import MartletClient
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletTLS

/// `certificate renew`.
enum RenewalCommand {
  static let all = [
    Command(
      path: ["certificate", "renew"],
      usage: "[options]",
      summary: "Renew this client's own certificate when that is due, and update its files",
      flags: [Flag("force", .bool, "", "Renew it before half of its lifetime has passed")],
      formats: .lists,
      run: run
    )
  ]

  private static let remedy: String =
    "an administrator can issue another with `martletctl user certificate`"

  private static func run(_ invocation: Invocation) async throws {
    try invocation.requireNoArguments()
    guard !invocation.flags["cert"].isEmpty else {
      throw Failure.badArguments("certificate renew needs --cert and --key, or --config")
    }
    if let own = OwnCredentials(invocation).certificate, own.notAfter < WallClock.seconds() {
      throw Failure(
        .error,
        "the certificate expired at \(WallClock.text(own.notAfter)), so it cannot be renewed",
        detail: remedy
      )
    }
    let force: Bool = invocation.flags.bool("force")
    let renewal: ClusterCredentials.Renewal = try await invocation.withConnection { connection in
      do throws(ClientError) {
        return try await connection.client.credentials.renewCertificate(force: force)
      } catch {
        if error.fault?.kind == .tls || error.fault?.kind == .unknownAuthority {
          throw Failure(error).adding(
            "if the certificate is revoked, its user is deleted or its authority is retired, \(remedy)"
          )
        }
        guard error.outcome == .refused else { throw error }
        throw Failure(.error, error.message)
      }
    }
    let expires: String = WallClock.text(Int(renewal.expires.timeIntervalSince1970))
    guard invocation.format != .json else {
      return invocation.printer.json([
        "renewed": .bool(renewal.isRenewed), "user": .string(renewal.user),
        "serial": .string(renewal.serial), "expires": .string(expires),
      ])
    }
    let user: String = Printer.name(renewal.user)
    Streams.print(
      renewal.isRenewed
        ? "Certificate for user \(user) renewed, valid until \(expires)."
        : "No renewal is due: the certificate for user \(user) is valid until \(expires)."
    )
  }
}
