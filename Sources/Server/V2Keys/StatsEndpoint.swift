import MartletBase
import MartletJSON
import MartletRPCServer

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
    case "store": return .json(keys.counters.json, isLine: false)
    default:
      guard host.leaderID == host.memberID else {
        return APIError(403, "not current leader").response
      }
      return .json(leader, isLine: false)
    }
  }

  private func id(_ id: UInt64) -> JSONValue { .string(id == 0 ? "" : String(id, radix: 16)) }

  private func timestamp(_ nanoseconds: Int64) -> JSONValue {
    var writer = ByteWriter()
    writer.append(timestamp: nanoseconds)
    return .string(String(decoding: writer.bytes, as: UTF8.self))
  }

  private var own: JSONValue {
    let uptime = host.leaderUptime
    let isLeader = host.leaderID == host.memberID
    let name = host.members.first { $0.id == host.memberID }?.name ?? ""
    let followers = isLeader ? host.followers : []
    let leaderInfo: JSONValue = [
      "leader": id(host.leaderID),
      "uptime": .string("\(uptime / 1_000_000_000).\(uptime / 100_000_000 % 10)s"),
      "startTime": timestamp(SystemTime.wallNanoseconds - uptime),
    ]
    let sent: Int = followers.reduce(0) { $0 + $1.successes }
    return [
      "name": .string(name), "id": id(host.memberID),
      "state": .string(isLeader ? "StateLeader" : "StateFollower"),
      "startTime": timestamp(host.startTime), "leaderInfo": leaderInfo,
      "recvAppendRequestCnt": .integer(0), "sendAppendRequestCnt": .integer(sent),
    ]
  }

  private var leader: JSONValue {
    let followers = host.followers.map { (name: String($0.id, radix: 16), value: json($0)) }
    return ["leader": id(host.memberID), "followers": .object(followers)]
  }

  /// A finite number; without a fraction if it is whole.
  private func number(_ value: Double) -> JSONValue {
    value == value.rounded() ? .integer(Int64(value)) : .number(String(value))
  }

  private func json(_ follower: V2Follower) -> JSONValue {
    let average = follower.averageMilliseconds
    let taken = follower.latencies.filter { $0.count > 0 }
    let count = max(1, taken.reduce(0) { $0 + $1.count })
    let squares = taken.reduce(0.0) { sum, latency in
      sum + Double(latency.count) * (latency.milliseconds - average)
        * (latency.milliseconds - average)
    }
    let latency: JSONValue = [
      "current": number(average), "average": number(average),
      "standardDeviation": number((squares / Double(count)).squareRoot()),
      "minimum": number(taken.first?.milliseconds ?? 0),
      "maximum": number(taken.last?.milliseconds ?? 0),
    ]
    let counts: JSONValue = [
      "fail": .integer(follower.failures), "success": .integer(follower.successes),
    ]
    return ["latency": latency, "counts": counts]
  }
}
