import MartletBase
import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// `endpoint ...`.
enum EndpointCommands {
  private static let cluster = Flag("cluster", .bool, "", "Query all members of the cluster")

  private static let hashEnd = HistoryPointFlags(
    revision: "Last revision to hash; 0 is the current revision",
    time: "Hash the history up to this time"
  )

  static let all = [
    Command(
      path: ["endpoint", "health"],
      usage: "",
      summary: "Check the health of each endpoint",
      flags: [cluster],
      formats: .withoutProtobuf,
      run: health
    ),
    Command(
      path: ["endpoint", "status"],
      usage: "",
      summary: "Show the status of each endpoint",
      flags: [cluster],
      formats: .withoutProtobuf,
      run: status
    ),
    Command(
      path: ["endpoint", "hashkv"],
      usage: "",
      summary: "Show each endpoint's hash of the keys and their history",
      flags: [cluster] + hashEnd.all,
      formats: .withoutProtobuf,
      run: hashKV
    ),
  ]

  private static func health(_ invocation: Invocation) async throws {
    let endpoints = try await invocation.selectedEndpoints()
    let results = try await invocation.withConnection(to: endpoints) { connection in
      await Concurrency.map(endpoints, atOnce: .max) { endpoint in
        let start = ContinuousClock().now
        let error = await healthError(of: endpoint, connection)
        return Printer.Health(endpoint: endpoint, took: ContinuousClock().now - start, error: error)
      }
    }
    invocation.printer.health(results)
    guard results.contains(where: { !$0.isHealthy }) else { return }
    var failure = Failure(.error, "unhealthy cluster")
    failure.mayBeLackOfQuorum = !results.contains(where: \.isHealthy)
    throw failure
  }

  /// Why an endpoint is unhealthy; empty when it is healthy.
  private static func healthError(of endpoint: String, _ connection: Connection) async -> String {
    do throws(ClientError) {
      try await connection.confirmQuorum(at: endpoint)
    } catch {
      return error.goText
    }
    do throws(ClientError) {
      let alarms = try await connection.call(API.alarmList, at: endpoint).alarms
      let names = alarms.map(\.alarm.description).filter { $0 != "NONE" }
      return names.isEmpty ? "" : "Active Alarm(s): " + names.map { "\($0), " }.joined()
    } catch {
      // Only users with the necessary permission can read the alarms.
      return error.code == .permissionDenied ? "" : "Unable to fetch the alarm list"
    }
  }

  /// Calls all endpoints at once. Prints the failures and returns the last one.
  private static func callEach<Request, Response>(
    _ method: Etcdserverpb.Method<Request, Response>,
    _ request: Request,
    for subject: String,
    _ invocation: Invocation
  ) async throws -> (results: [Printer.At<Response>], failure: ClientError?) {
    let endpoints = try await invocation.selectedEndpoints()
    let outcomes = try await invocation.withConnection(to: endpoints) { connection in
      await Concurrency.map(endpoints, atOnce: .max) { endpoint -> Result<Response, ClientError> in
        do throws(ClientError) {
          return .success(try await connection.call(method, request, at: endpoint))
        } catch {
          return .failure(error)
        }
      }
    }
    var results: [Printer.At<Response>] = []
    var failure: ClientError?
    for (endpoint, outcome) in zip(endpoints, outcomes) {
      switch outcome {
      case .success(let response): results.append(.init(endpoint: endpoint, response: response))
      case .failure(let error):
        Streams.warn("Failed to get the \(subject) of endpoint \(endpoint) (\(error.goText))")
        failure = error
      }
    }
    return (results, failure)
  }

  private static func status(_ invocation: Invocation) async throws {
    let (results, failure) = try await callEach(API.status, .init(), for: "status", invocation)
    invocation.printer.statuses(results)
    if failure != nil { throw Failure(.error, nil) }
  }

  private static func hashKV(_ invocation: Invocation) async throws {
    let point = try hashEnd.point(in: invocation.flags)
    var request = Etcdserverpb.HashKVRequest()
    if case .revision(let revision) = point {
      request.revision = revision
    } else {
      request.revision = try await invocation.withConnection { try await point.revision($0) }
    }
    let (results, failure) = try await callEach(API.hashKV, request, for: "hash", invocation)
    invocation.printer.hashes(results)
    if let failure { throw Failure(failure) }
  }
}
