import Foundation
import MartletClient

/// The client process of the tests in `Tests/crosslang/swift_client`.
///
/// Its arguments are its name and the endpoints. Each input line starts a role, and `stop` cancels all roles.
@main
struct FaultWorker: Sendable {
  let name: String
  let configuration: ClientConfiguration
  let client: Client
  let ttl: Duration

  static func main() async throws {
    let variables: [String: String] = ProcessInfo.processInfo.environment
    var configuration = ClientConfiguration(endpoints: Array(CommandLine.arguments[2...]))
    // A gRPC proxy beside the worker has TLS only towards the members.
    let isPlain: Bool = configuration.endpoints.contains { $0.hasPrefix("http://") }
    if !isPlain, let directory = variables["TLS_DIRECTORY"] {
      configuration.tls = .init(
        authoritiesFile: directory + "/ca.pem",
        certificateFile: directory + "/client.pem",
        keyFile: directory + "/client.key"
      )
    }
    configuration.credentials = variables["PASSWORD"].map { .init(username: "app", password: $0) }
    if let keepalive = variables["KEEPALIVE"].map(seconds) {
      configuration.keepaliveInterval = keepalive
      configuration.keepaliveTimeout = keepalive
    }
    if variables["BALANCING"] == "sticky" { configuration.balancing = .sticky }
    let worker = FaultWorker(
      name: CommandLine.arguments[1],
      configuration: configuration,
      client: try Client(configuration),
      ttl: seconds(variables["TTL"] ?? "600")
    )
    report("started")
    var roles: [Task<Void, Never>] = []
    while let line = readLine() {
      guard line == "stop" else {
        roles.append(Task.detached { await worker.run(line.components(separatedBy: " ")) })
        continue
      }
      for role in roles { role.cancel() }
      for role in roles { await role.value }
      report("stopped")
    }
    await worker.client.close()
  }

  private func run(_ words: [String]) async {
    let target: String = words[1]
    let times: [Duration] = words[2...].map(seconds)
    do {
      switch words[0] {
      case "lock": try await lock(target, for: times[0], within: times.dropFirst().first)
      case "contend":
        try await repeating {
          try await lock(target, for: times[0], within: times.dropFirst().first)
        }
      case "campaign": try await campaign(target, for: times[0])
      case "observe": try await observe(target)
      case "register":
        try await client.registration(in: target, address: name, metadata: "swift", ttl: ttl).run()
      case "discover": try await discover(target)
      case "watch": try await watch(target, eventsPerLoop: .max)
      case "watch-in-loops": try await watch(target, eventsPerLoop: 2)
      case "follow": try await follow(target)
      case "cache": try await cache(target)
      case "undisturbed-cache": try await undisturbedCache(target)
      case "busy": await keepThreadsBusy(for: seconds(target))
      case "probe": try await probe(target)
      case "steady": try await steady(target)
      case "change-record": await changeRecord(target)
      case "calls": await PublicCalls(self, selection: target).run()
      case "crowd": try await crowd(of: Int(target) ?? 0)
      default: report("failed", words, "unknown role")
      }
    } catch {
      if !Task.isCancelled { report("failed", words, error) }
    }
  }
}

private func seconds(_ text: String) -> Duration {
  guard let seconds = Double(text) else { fatalError("\(text) is not a number") }
  return .seconds(seconds)
}
