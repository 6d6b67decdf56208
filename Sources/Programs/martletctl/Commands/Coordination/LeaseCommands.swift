import MartletBase
import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// `lease ...`.
enum LeaseCommands {
  static let all = [
    Command(
      path: ["lease", "grant"],
      usage: "<ttl>",
      summary: "Create a lease with a time to live in seconds",
      formats: .withoutTable,
      run: grant
    ),
    Command(
      path: ["lease", "revoke"],
      usage: "<leaseID>",
      summary: "Revoke a lease and delete its keys",
      formats: .withoutTable,
      run: revoke
    ),
    Command(
      path: ["lease", "timetolive"],
      usage: "<leaseID> [options]",
      summary: "Show the remaining time to live of a lease",
      flags: [Flag("keys", .bool, "", "Also list the keys attached to the lease")],
      formats: .withoutTable,
      run: timeToLive
    ),
    Command(
      path: ["lease", "list"],
      usage: "",
      summary: "List all leases",
      formats: .withoutTable,
      run: list
    ),
    Command(
      path: ["lease", "keep-alive"],
      usage: "[options] <leaseID>",
      summary: "Renew a lease until interrupted",
      flags: [Flag("once", .bool, "", "Renew the lease once and exit")],
      formats: .withoutTable,
      run: keepAlive
    ),
  ]

  private static let retryPause = Duration.milliseconds(500)

  private static func id(_ invocation: Invocation, needs: String) throws -> Int64 {
    let text = try invocation.onlyArgument(or: "\(invocation.command.name) command needs \(needs)")
    let parsed = GoText.parseInteger(text, radix: 16)
    if let objection = parsed.objection {
      throw Failure.badArguments("bad lease ID arg (\(objection)), expecting ID in Hex")
    }
    return parsed.value ?? 0
  }

  private static func grant(_ invocation: Invocation) async throws {
    let text = try invocation.onlyArgument(or: "lease grant command needs TTL argument")
    let ttl = GoText.parseInteger(text, radix: 10)
    guard let seconds = ttl.objection == nil ? ttl.value : (try? KeyCommands.seconds(text)) else {
      throw Failure.badArguments("bad TTL (\(ttl.objection ?? text))")
    }
    do {
      let response = try await invocation.call(API.leaseGrant, .init(ttl: seconds))
      invocation.printer.grant(response)
    } catch let error as ClientError {
      throw failure(to: "grant", error)
    }
  }

  private static func revoke(_ invocation: Invocation) async throws {
    let id = try id(invocation, needs: "1 argument")
    do {
      let response = try await invocation.call(API.leaseRevoke, .init(id: id))
      let text = "lease \(Hex.encode(id)) revoked"
      invocation.printer.confirm(response, text, header: response.header)
    } catch let error as ClientError {
      throw failure(to: "revoke", error)
    }
  }

  private static func failure(to verb: String, _ error: ClientError) -> Failure {
    var failure = Failure(error)
    failure.message = "failed to \(verb) lease (\(error.goText))"
    return failure
  }

  private static func timeToLive(_ invocation: Invocation) async throws {
    let id = try id(invocation, needs: "lease ID as argument")
    let showsKeys = invocation.flags.bool("keys")
    var response = Etcdserverpb.LeaseTimeToLiveResponse(id: id, ttl: -1)
    do {
      response = try await invocation.call(API.leaseTimeToLive, .init(id: id, keys: showsKeys))
    } catch let error as ClientError where error.code == .leaseNotFound {
      // Older servers return this error for a lease that does not exist; newer ones return a TTL of -1.
    }
    invocation.printer.timeToLive(response, showsKeys: showsKeys)
  }

  private static func list(_ invocation: Invocation) async throws {
    invocation.printer.leases(try await invocation.call(API.leaseList))
  }

  private static func keepAlive(_ invocation: Invocation) async throws {
    let id = try id(invocation, needs: "lease ID as argument")
    let isOnce = invocation.flags.bool("once")
    try await invocation.withConnection { connection in
      var end = ContinuousClock().now
      while true {
        let renewal: Etcdserverpb.LeaseKeepAliveResponse
        do throws(ClientError) {
          renewal = try await connection.client.renewLease(id, deadline: connection.timeout)
        } catch {
          if isOnce { throw Failure(error, .badConnection) }
          if error.code == .leaseNotFound {
            let text = Hex.encode(id)
            Streams.print("lease \(text) expired or revoked.")
            return
          }
          // The server may be available again before the lease expires.
          guard error.isTransient, ContinuousClock().now < end else { throw error }
          Streams.warn("failed to renew the lease (\(error.goText)); retrying")
          try await Task.sleep(for: retryPause)
          continue
        }
        end = ContinuousClock().now + .seconds(renewal.ttl)
        invocation.printer.keepAlive(renewal)
        if isOnce { return }
        try await Task.sleep(for: max(.seconds(renewal.ttl) / 3, .milliseconds(500)))
      }
    }
  }
}
