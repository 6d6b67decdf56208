import MartletBase
import MartletJSON
import MartletProto
import MartletTerminal

// Prints information about leases.
extension Printer {
  func grant(_ response: Etcdserverpb.LeaseGrantResponse) {
    if format == .json {
      let own: [JSONValue.Field] = [
        ("ID", .integer(response.id)), ("TTL", .integer(response.ttl)),
        ("Error", .string(response.error)),
      ]
      return json(.extended(response.header, own))
    }
    message(response) {
      $0.header(response.header)
      $0.add("ID", response.id)
      $0.add("TTL", response.ttl)
    } simple: {
      let id = Hex.encode(response.id)
      print("lease \(id) granted with TTL(\(response.ttl)s)")
    }
  }

  func timeToLive(_ response: Etcdserverpb.LeaseTimeToLiveResponse, showsKeys: Bool) {
    if format == .json {
      let keys = response.keys.map { JSONValue.bytes($0) }
      let own: [JSONValue.Field] = [
        ("id", .integer(response.id)), ("ttl", .integer(response.ttl)),
        ("granted-ttl", .integer(response.grantedTTL)),
        ("keys", keys.isEmpty ? .null : .array(keys)),
      ]
      return json(.extended(response.header, own))
    }
    message(response) {
      $0.header(response.header)
      $0.add("ID", response.id)
      $0.add("TTL", response.ttl)
      $0.add("GrantedTTL", response.grantedTTL)
      for key in response.keys { $0.add("Key", quoted: key) }
    } simple: {
      let id = Hex.encode(response.id)
      guard response.grantedTTL != 0 || response.ttl != -1 else {
        return print("lease \(id) already expired")
      }
      var text = Array(
        "lease \(id) granted with TTL(\(response.grantedTTL)s), remaining(\(response.ttl)s)".utf8
      )
      if showsKeys {
        text +=
          ", attached keys([".utf8 + Array(response.keys.joined(separator: [0x20])) + "])".utf8
      }
      Streams.write(ControlCharacters.escapedOnTerminal(text) + [UInt8(ascii: "\n")])
    }
  }

  func leases(_ response: Etcdserverpb.LeaseLeasesResponse) {
    if format == .json {
      let leases = response.leases.map { JSONValue.object([("id", .integer($0.id))]) }
      return json(.extended(response.header, [("leases", .array(leases))]))
    }
    message(response) {
      $0.header(response.header)
      for lease in response.leases { $0.add("ID", lease.id) }
    } simple: {
      print("found \(response.leases.count) leases")
      for lease in response.leases { print(Hex.encode(lease.id)) }
    }
  }

  func keepAlive(_ response: Etcdserverpb.LeaseKeepAliveResponse) {
    if format == .json {
      let own: [JSONValue.Field] = [
        ("ID", .integer(response.id)), ("TTL", .integer(response.ttl)),
      ]
      return json(.extended(response.header, own))
    }
    message(response) {
      $0.header(response.header)
      $0.add("ID", response.id)
      $0.add("TTL", response.ttl)
    } simple: {
      let id = Hex.encode(response.id)
      print("lease \(id) keepalived with TTL(\(response.ttl))")
    }
  }
}
