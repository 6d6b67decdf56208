import MartletBase
import MartletEventLoops
import MartletFlags
import MartletMembership
import MartletProto
import MartletRPC
import MartletTLS
import MartletThreads
import NIOCore

/// Redeems a token at the cluster that it names.
struct JoinClient: Sendable {
  let token: JoinToken

  /// A member of the token's cluster.
  private struct Contact: Sendable {
    let url: ServerURL
    /// The client authority's certificate, which has the token's fingerprint.
    let authority: String
    /// How far this machine's clock is ahead of the member's.
    let clockDifferenceSeconds: Int64
  }

  private struct NoContact: Error, CustomStringConvertible {
    let description: String
    var isTransient = false

    var cause: SetupError { SetupError(description) }
  }

  private static let connectTimeout = TimeAmount.seconds(5)
  private static let joinTimeout = TimeAmount.seconds(30)
  /// For how long a join is retried while the cluster is unavailable, as during an election.
  private static let retryDuration = Duration.seconds(10)
  private static let responseBytesMax = 4 << 20
  /// Members issue certificates by their own clocks.
  private static let clockDifferenceSecondsMax: Int64 = 60

  func join(_ request: Martletpb.JoinRequest) async throws(SetupError) -> Martletpb.JoinResponse {
    let deadline = ContinuousClock.now + Self.retryDuration
    var backoff = Backoff(min: .milliseconds(100), max: .seconds(1))
    // Members that were unavailable. One of them may be the only member without a quorum.
    var avoided: Set<ServerURL> = []
    var failure: SetupError?
    repeat {
      let contact: Contact
      do throws(NoContact) {
        contact = try await findContact(among: token.urls.filter { !avoided.contains($0) })
      } catch {
        // A member may be restarting.
        guard !avoided.isEmpty || error.isTransient else { throw error.cause }
        failure = failure ?? error.cause
        avoided = []
        continue
      }
      try Self.checkClock(contact)
      do throws(RPCError) {
        return try await call(contact.url, authority: contact.authority) {
          client throws(RPCError) in
          try await client.join(request, options: CallOptions(timeout: Self.joinTimeout))
        }
      } catch {
        let rejection = SetupError("cannot join at \(contact.url): \(Self.printable(error)).")
        guard [.unavailable, .deadlineExceeded].contains(error.code) else { throw rejection }
        failure = rejection
        avoided.insert(contact.url)
      }
    } while await Task.pause(for: backoff.next()) && .now < deadline
    throw failure ?? SetupError("the join was cancelled.")
  }

  /// The first of `urls` that belongs to the token's cluster.
  private func findContact(among urls: [ServerURL]) async throws(NoContact) -> Contact {
    try await withTaskGroup(of: Result<Contact, NoContact>.self) { group in
      for url in urls { group.addTask { await contact(url) } }
      defer { group.cancelAll() }
      var failures: [String] = []
      var isTransient = false
      for await result in group {
        guard case .failure(let failure) = result else { return result }
        isTransient = isTransient || failure.isTransient
        failures.append("\n  \(failure)")
      }
      let heading = "cannot reach the cluster at any address in the token:"
      return .failure(
        NoContact(description: heading + failures.sorted().joined(), isTransient: isTransient)
      )
    }.get()
  }

  /// Fetches the authority's certificate without verifying the server, and checks it against the fingerprint.
  private func contact(_ url: ServerURL) async -> Result<Contact, NoContact> {
    let response: Martletpb.AuthorityResponse
    do throws(RPCError) {
      response = try await call(url, authority: nil) { client throws(RPCError) in
        try await client.authority(.init(), options: CallOptions(timeout: Self.joinTimeout))
      }
    } catch {
      return .failure(
        NoContact(
          description: "\(url): \(Self.printable(error))\(Self.hint(url))",
          isTransient: error.code == .unavailable
        )
      )
    }
    let fingerprint = try? CertificateAuthority.fingerprint(ofCertificate: response.certificate)
    guard fingerprint == token.fingerprint else {
      let reason =
        "it belongs to another cluster, or its authorities have been rotated (they do not have the "
        + "token's fingerprint)"
      return .failure(NoContact(description: "\(url): \(reason)\(Self.hint(url))"))
    }
    let difference = Registrar.now - max(0, response.clock)
    return .success(
      Contact(url: url, authority: response.certificate, clockDifferenceSeconds: difference)
    )
  }

  /// Virtual machines often have the same address on their first interface, and a member may have detected that one.
  private static func hint(_ url: ServerURL) -> String {
    guard LocalMachine.owns(url.host) == true else { return "" }
    return
      ". \(url.host) leads to this machine itself. If the member runs on another one, restart it with an "
      + "--address that this machine can reach, and get a new token"
  }

  private static func checkClock(_ contact: Contact) throws(SetupError) {
    let difference = contact.clockDifferenceSeconds
    guard abs(difference) > clockDifferenceSecondsMax else { return }
    let amount = GoDuration.text(.seconds(min(abs(difference), Int64(Int32.max))))
    throw SetupError(
      "this machine's clock is \(amount) \(difference > 0 ? "ahead of" : "behind") that of "
        + "\(contact.url). Correct the wrong clock and try again; the token has not been used."
    )
  }

  /// Makes a call on a new connection. Without `authority`, the server is not verified.
  private func call<Response>(
    _ url: ServerURL,
    authority: String?,
    _ body: (EnrollmentClient) async throws(RPCError) -> Response
  ) async throws(RPCError) -> Response {
    var settings = ClientTLSSettings()
    settings.skipsVerification = authority == nil
    settings.authorities = authority ?? ""
    // Every member's certificate has this name, whereas a gateway may lead to a member that lacks the gateway's. Only
    // members have server certificates from the authority.
    settings.serverName = "localhost"
    settings.names.canOmitTLS = false
    let tls: ClientTLS
    let loop: any EventLoop
    do {
      tls = try ClientTLS(settings)
      loop = try EventLoops.shared()
    } catch {
      throw RPCError(.internal("\(error)"), mayHaveBeenProcessed: false)
    }
    var configuration = RPCClientConfiguration()
    configuration.connectTimeout = Self.connectTimeout
    configuration.handshakeTimeout = Self.connectTimeout * 4
    configuration.messageBytesMax = Self.responseBytesMax
    configuration.isSecure = true
    configuration.setup = { channel in try tls.install(on: channel, host: url.host) }
    let client = RPCClient(
      address: .host(url.host, port: Int(url.port)),
      group: loop,
      configuration: configuration
    )
    do throws(RPCError) {
      let response = try await body(EnrollmentClient(client))
      await client.shutdown()
      return response
    } catch {
      await client.shutdown()
      throw error
    }
  }

  /// The text may come from an unverified server.
  private static func printable(_ error: RPCError) -> String {
    let scalars = error.status.message.unicodeScalars.prefix(500)
    return String(scalars.map { $0.properties.generalCategory == .control ? " " : Character($0) })
  }
}
