import Logging
import MartletConfiguration
import MartletMember
import MartletRPC
import MartletRPCServer
import MartletServices
import MartletTelemetry
import MartletYAML

/// /config/local/log, as in etcd 3.4: PUT `{"Level":"DEBUG"}` sets the level of the log while the
/// member runs, and GET returns it. Unlike in etcd, a change requires the root role while authentication is enabled.
struct LogLevelEndpoint: Sendable {
  let control: LogLevelControl
  let member: MemberContext
  private var logger: Logger { member.logger }

  /// The longest body that is accepted.
  static let bodyBytesMax = 4096

  func respond(to request: HTTPRequest) -> HTTPResponse {
    switch request.method {
    case "GET", "HEAD":
      let level = LogSettings.name(of: control.level).uppercased()
      return json(200, #"{"Level":"\#(level)"}"#)
    case "PUT":
      guard !member.status.progress.isLagging || !member.auth.stamp.isEnabled else {
        return json(503, #"{"message":"the member is behind, and cannot check permissions"}"#)
      }
      let token = request.header("authorization")
      guard member.isRoot(token: token, commonName: request.certificateUser) else {
        return json(403, #"{"message":"etcdserver: permission denied"}"#)
      }
      return set(request.body)
    default:
      return HTTPResponse(
        status: 405,
        headers: [("allow", "GET, HEAD, PUT"), ("content-type", "text/plain")],
        body: .bytes(Array("Method Not Allowed\n".utf8))
      )
    }
  }

  private func set(_ body: [UInt8]) -> HTTPResponse {
    guard body.count <= Self.bodyBytesMax,
      // JSON is also valid YAML.
      let root = try? YAMLComposer.compose(String(decoding: body, as: UTF8.self)).root,
      let text = root.mapping?.last(where: { $0.key.text == "Level" })?.value.text
    else { return json(400, #"{"message":"Invalid json body"}"#) }
    let name = text.lowercased()
    guard let level = LogSettings.level(named: name) ?? LogSettings.olderLevel(named: name) else {
      return json(
        400,
        #"{"message":\#(LogText.quoted("Invalid log level \(text)"))}"#
      )
    }
    // Logged before and after the change, so that the log shows it whether the level is raised or
    // lowered.
    let fields: Logger.Metadata = ["level": .string(LogSettings.name(of: level))]
    logger.notice("changing the log level", metadata: fields)
    control.level = level
    logger.notice("changed the log level", metadata: fields)
    return HTTPResponse(status: 204, headers: [], body: .bytes([]))
  }

  private func json(_ status: Int, _ text: String) -> HTTPResponse {
    HTTPResponse(status: status, text: text, contentType: "application/json")
  }
}
