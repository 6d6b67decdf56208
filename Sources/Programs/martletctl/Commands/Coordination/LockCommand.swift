import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// `lock`.
enum LockCommand {
  static let all = [
    Command(
      path: ["lock"],
      usage: "<lockname> [exec-command arg1 arg2 ...]",
      summary: "Acquire a lock and hold it until interrupted, or while a command runs",
      flags: [
        Flag("ttl", .string, "10", "Time to live of the lock's lease, in seconds or as a duration")
      ],
      formats: .withoutTable,
      takesFiles: true,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    guard let name = invocation.arguments.first else {
      throw Failure.badArguments(
        "lock takes a lock name argument and an optional command to execute"
      )
    }
    let command = Array(invocation.arguments.dropFirst())
    let ttl: Duration = try Holding.ttl(of: invocation)
    let interruption = TerminationSignal()
    try await invocation.withConnection { connection in
      try await interruption.cancelling {
        try await hold(name, ttl, command, invocation, connection, interruption)
      }
    }
  }

  private static func hold(
    _ name: String,
    _ ttl: Duration,
    _ command: [String],
    _ invocation: Invocation,
    _ connection: Connection,
    _ interruption: TerminationSignal
  ) async throws {
    try await connection.client.withLock(RawText.bytes(name), ttl: ttl) { lock in
      let held = lock.key
      guard command.isEmpty else {
        let end: ChildProcess.End = try await LockGuard.run(
          command,
          environment: [
            "ETCD_LOCK_KEY=\(RawText.text(held.key))",
            "ETCD_LOCK_REV=\(held.fencingToken)",
          ],
          holding: lock.lease
        )
        // After a loss, `withLock` reports that instead.
        if let failure = end.failure, !lock.lease.isLost {
          throw Failure(status: end.status, end.isBySignal ? failure : nil)
        }
        return
      }
      try await Holding.show(held.key, invocation, connection)
      try await Holding.wait(lock.lease, interruption)
    }
  }
}

/// The phase of `lock` and `elect` in which they hold the lock or the leadership.
enum Holding {
  static func ttl(of invocation: Invocation) throws -> Duration {
    let text: String = invocation.flags["ttl"]
    let seconds = try GoValue.integer(text).map { Int64($0) } ?? KeyCommands.seconds(text)
    return .seconds(max(1, seconds))
  }

  static func show(
    _ key: [UInt8],
    _ invocation: Invocation,
    _ connection: Connection
  ) async throws {
    let request = Etcdserverpb.RangeRequest(key: key, rangeEnd: [])
    let response = try await retryingOverRate { () async throws(ClientError) in
      try await connection.range(request)
    }
    invocation.printer.get(response)
  }

  /// Waits for a signal. Throws when the lease was lost before one came.
  static func wait(_ lease: HeldLease, _ interruption: TerminationSignal) async throws {
    await interruption.wait()
    if !interruption.hasCome, lease.isLost { throw Failure(.error, "session expired") }
  }
}
