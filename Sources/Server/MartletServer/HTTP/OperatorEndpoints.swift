import CoreMetrics
import Logging
import MartletConfiguration
import MartletMember
import MartletMembership
import MartletPrometheus
import MartletRPCServer
import MartletReplica
import MartletStandby

/// The plain HTTP endpoints of the client port: /health, /livez, /readyz, /version, /metrics,
/// /debug/vars and /config/local/log.
struct OperatorEndpoints: HTTPHandler {
  let member: LocalMember
  let standby: Standby?
  let read: LivenessRead
  let space: SpaceMonitor
  let metrics: MetricsPage
  /// None when the program that embeds the member controls the log's level.
  var logLevel: LogLevelEndpoint?
  /// False on the metrics port, which an operator opens only to the monitoring.
  var servesClients: Bool = true

  /// The endpoints for the metrics port. They change nothing, because it may lack the protection of the client port.
  var forMetricsPort: OperatorEndpoints {
    var endpoints: OperatorEndpoints = self
    endpoints.logLevel = nil
    endpoints.servesClients = false
    return endpoints
  }

  func respond(to request: HTTPRequest) async -> HTTPResponse {
    if let logLevel, request.path == "/config/local/log" { return logLevel.respond(to: request) }
    let query = FormValues(query: request.query)
    let parts = request.path.split(separator: "/", omittingEmptySubsequences: true).map(String.init)
    let probes = Probes(
      member: member,
      standby: standby,
      read: read,
      space: space,
      metrics: metrics.recorded
    )
    switch parts.first {
    case "health" where parts.count == 1:
      guard isReading(request) else { return Self.notAllowed }
      return await probes.health(query)
    case "livez" where parts.count <= 2:
      guard isReading(request) else { return Self.notAllowed }
      return await probes.answer(.livez, only: parts.dropFirst().first, query)
    case "readyz" where parts.count <= 2:
      guard isReading(request) else { return Self.notAllowed }
      return await probes.answer(.readyz, only: parts.dropFirst().first, query)
    case "version" where parts.count == 1:
      guard isReading(request) else { return Self.notAllowed }
      return version
    // Any method is accepted.
    case "metrics" where parts.count == 1:
      return HTTPResponse(
        status: 200,
        text: await metrics.text(forClients: servesClients),
        contentType: Exposition.contentType
      )
    case "debug" where parts == ["debug", "vars"]:
      return HTTPResponse(
        status: 200,
        text: DebugVariables.json(of: member),
        contentType: "application/json; charset=utf-8"
      )
    default:
      return .notFound
    }
  }

  private func isReading(_ request: HTTPRequest) -> Bool {
    request.method == "GET" || request.method == "HEAD"
  }

  private static let notAllowed = HTTPResponse(
    status: 405,
    headers: [("allow", "GET, HEAD"), ("content-type", "text/plain; charset=utf-8")],
    body: .bytes(Array("Method Not Allowed\n".utf8))
  )

  private var version: HTTPResponse {
    HTTPResponse(
      status: 200,
      text: #"{"etcdserver":"\#(Version.etcdCompatible)","etcdcluster":"\#(clusterVersion)","#
        + #""storage":"\#(Version.storage)"}"#,
      contentType: "application/json"
    )
  }

  /// The cluster's version as etcd shows it. A single-member cluster does not have to negotiate
  /// one.
  private var clusterVersion: String {
    let members = member.status.memberList
    if !members.clusterVersion.isEmpty { return "\(members.clusterVersion).0" }
    return members.members.count > 1 ? "not_decided" : "\(Version.cluster).0"
  }
}

extension HTTPResponse {
  static let notFound = HTTPResponse(status: 404, text: "404 page not found\n")
}
