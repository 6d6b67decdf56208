public import MartletClient

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// Runs `body` with an empty store of its own, and removes it afterwards.
///
///     try await withTestServer { server in
///       try await server.client.put("greeting", "hello")
///     }
///
/// It starts a member in this process, which needs Linux. With `external`, or the comma-separated endpoints in the
/// variable `MARTLET_TEST_ENDPOINTS`, it uses a running Martlet or etcd instead. The test's keys are then below a new
/// prefix in `martlet-tests/`, which its clients do not see.
@discardableResult
public nonisolated(nonsending) func withTestServer<Value>(
  external: ClientConfiguration? = nil,
  _ body: nonisolated(nonsending) (TestServer) async throws -> Value
) async throws -> Value {
  let server = try await TestServer(external: external)
  do {
    let value = try await body(server)
    await server.stop()
    return value
  } catch {
    await server.stop()
    throw error
  }
}

/// A server for one test, and the faults that an application must survive.
public final class TestServer: Sendable {
  /// The client for the code under test.
  public let client: Client
  /// The configuration of `client`. The faults affect every client that is made from it.
  public let configuration: ClientConfiguration
  /// A client that no fault affects, for preparing and checking keys.
  public let admin: Client

  private let faults = InjectedFaults()
  private let member: TemporaryMember?

  fileprivate init(external: ClientConfiguration?) async throws {
    let listed: [String] = (ProcessInfo.processInfo.environment["MARTLET_TEST_ENDPOINTS"] ?? "")
      .split { $0 == "," || $0.isWhitespace }.map(String.init)
    var configuration = external ?? ClientConfiguration(endpoints: listed)
    if external == nil, listed.isEmpty {
      let started = try await TemporaryMember()
      member = started
      configuration.endpoints = started.endpoints
    } else {
      member = nil
      configuration.prefix = "martlet-tests/\(UUID().uuidString)/".bytes
    }
    // A test need not wait long after `reconnect`.
    configuration.backoffMax = max(configuration.backoffMin, .milliseconds(100))
    admin = try Client(configuration)
    configuration.faults = faults
    client = try Client(configuration)
    self.configuration = configuration
  }

  /// Ends a lease now, which deletes its keys. Its holder cannot tell this from an expiry.
  public func expire(_ lease: LeaseID) async throws(ClientError) {
    try await admin.leases.revoke(lease)
  }

  /// Ends the leases of all keys with a prefix, such as the name of a lock, an election or a service. Throws
  /// `leaseNotFound` if there is none, because the test would then pass without its fault.
  public func expireLeases(prefix: some BytesConvertible) async throws(ClientError) {
    let keys = try await admin.get(
      prefix: prefix,
      RangeOptions(order: .descending(.createRevision), keysOnly: true)
    )
    let leases: [LeaseID] = keys.compactMap(\.leaseID)
    guard !leases.isEmpty else {
      throw ClientError(.leaseNotFound, "no key with this prefix has a lease", outcome: .refused)
    }
    // The newest first, so that no waiter wins in between.
    for lease in leases {
      do {
        try await expire(lease)
      } catch {
        guard error.code == .leaseNotFound else { throw error }
      }
    }
  }

  /// Discards all history, so that a watch which has missed a change cannot resume. On an external server, this affects
  /// the other tests and users too.
  public func compact() async throws(ClientError) {
    // The compacted revision itself can still be watched, so it must be none of the test's.
    let marker: [UInt8] = [0xFF, 0xFF] + "compaction".utf8
    try await admin.put(marker, "")
    let revision = try await admin.delete(marker).header.revision
    do {
      try await admin.kv.compact(to: revision)
    } catch {
      guard error.code == .compacted else { throw error }
    }
  }

  /// Closes the clients' connections, and refuses new ones until ``reconnect()``.
  public func disconnect() async {
    await faults.disconnect()
  }

  /// Lets the clients connect again.
  public func reconnect() {
    faults.reconnect()
  }

  /// Makes the next put, deletion or writing transaction fail with the outcome `unknown`. `isApplied` says whether it
  /// takes effect nevertheless. Test both.
  public func makeNextWriteUnknown(isApplied: Bool) {
    faults.loseNextWrite(isApplied: isApplied)
  }

  fileprivate func stop() async {
    // A new task, because the test's may be cancelled.
    await Task {
      await client.close()
      if member == nil { _ = try? await admin.delete(.all) }
      await admin.close()
      await member?.stop()
    }.value
  }
}

/// Returns as soon as `condition` holds. Throws `deadlineExceeded` if it does not within `timeout`.
public nonisolated(nonsending) func waitUntil(
  timeout: Duration = .seconds(30),
  file: String = #fileID,
  line: Int = #line,
  _ condition: nonisolated(nonsending) () async throws -> Bool
) async throws {
  let end: ContinuousClock.Instant = .now + timeout
  while try await !condition() {
    guard .now < end else {
      throw ClientError(
        .deadlineExceeded,
        "the condition at \(file):\(line) was not met within \(timeout)",
        outcome: .notDone
      )
    }
    try await Task.sleep(for: .milliseconds(10))
  }
}
