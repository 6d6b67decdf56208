import MartletBase
import MartletRPC

/// Answers `/v2/stats/self`, `/v2/stats/leader` and `/v2/stats/store`.
struct StatsEndpoint: Sendable {
  static let prefix = "/v2/stats/"

  let host: any V2Host
  let keys: KeysEndpoint

  func respond(to request: HTTPRequest, path: [UInt8]) -> HTTPResponse {
    let name = String(decoding: path.dropFirst(Self.prefix.utf8.count), as: UTF8.self)
    guard ["self", "leader", "store"].contains(name) else { return .notFound }
    guard request.method == "GET" else { return .notAllowed("GET") }
    switch name {
    case "self": return .json(own, isLine: false)
    case "store": return .json(keys.statistics, isLine: false)
    default:
      guard host.leaderID == host.memberID else {
        return APIError(403, "not current leader").response
      }
      return .json(leader, isLine: false)
    }
  }

  private func id(_ id: UInt64) -> V2JSONValue { .text(id == 0 ? "" : String(id, radix: 16)) }

  private func moment(_ nanoseconds: Int64) -> V2JSONValue {
    var writer = ByteWriter()
    writer.append(moment: nanoseconds)
    return .text(String(decoding: writer.bytes, as: UTF8.self))
  }

  private var own: V2JSONValue {
    let uptime = host.leaderUptime
    let isLeader = host.leaderID == host.memberID
    let name = host.members.first { $0.id == host.memberID }?.name ?? ""
    let followers = isLeader ? host.followers : []
    return .object([
      ("name", .text(name)),
      ("id", id(host.memberID)),
      ("state", .text(isLeader ? "StateLeader" : "StateFollower")),
      ("startTime", moment(host.startTime)),
      (
        "leaderInfo",
        .object([
          ("leader", id(host.leaderID)),
          ("uptime", .text("\(uptime / 1_000_000_000).\(uptime / 100_000_000 % 10)s")),
          ("startTime", moment(SystemTime.wallNanoseconds - uptime)),
        ])
      ),
      ("recvAppendRequestCnt", .integer(0)),
      ("sendAppendRequestCnt", .integer(Int64(followers.reduce(0) { $0 + $1.successes }))),
    ])
  }

  private var leader: V2JSONValue {
    .object([
      ("leader", id(host.memberID)),
      (
        "followers",
        .object(host.followers.map { (String($0.id, radix: 16), json($0)) })
      ),
    ])
  }

  private func json(_ follower: V2Follower) -> V2JSONValue {
    let average = follower.averageMilliseconds
    let taken = follower.latencies.filter { $0.count > 0 }
    let count = max(1, taken.reduce(0) { $0 + $1.count })
    let squares = taken.reduce(0.0) { sum, latency in
      sum + Double(latency.count) * (latency.milliseconds - average)
        * (latency.milliseconds - average)
    }
    return .object([
      (
        "latency",
        .object([
          ("current", .number(average)),
          ("average", .number(average)),
          ("standardDeviation", .number((squares / Double(count)).squareRoot())),
          ("minimum", .number(taken.first?.milliseconds ?? 0)),
          ("maximum", .number(taken.last?.milliseconds ?? 0)),
        ])
      ),
      (
        "counts",
        .object([
          ("fail", .integer(Int64(follower.failures))),
          ("success", .integer(Int64(follower.successes))),
        ])
      ),
    ])
  }
}
