import FoundationEssentials
import MartletJSON

// Reads the JSON in etcd's snapshot files.
extension EtcdV2Store {
  /// Replaces the content of a new store.
  func load(_ json: JSONObject) throws(JSONMismatch) {
    guard let top = try json.object("Root") else { throw JSONMismatch() }
    index = try Self.index("CurrentIndex", in: json)
    var pending = [(json: top, node: root)]
    while let parent = pending.popLast() {
      for (name, json) in try parent.json.object("Children")?.objects() ?? [] {
        let node = Node(
          isDirectory: try json.object("Children") != nil,
          index: try Self.index("CreatedIndex", in: json)
        )
        node.modifiedIndex = try Self.index("ModifiedIndex", in: json)
        node.value = Array((try json.text("Value") ?? "").utf8)
        guard let time = Self.expiration(try json.text("ExpireTime") ?? "") else {
          throw JSONMismatch()
        }
        setExpiration(of: node, to: time)
        parent.node.add(node, named: Array(name.utf8))
        pending.append((json, node))
      }
    }
  }

  private static func index(
    _ name: String,
    in json: JSONObject
  ) throws(JSONMismatch) -> Int64 {
    guard let number: UInt64 = try json.integer(name), number < EtcdContent.indexMax / 2 else {
      throw JSONMismatch()
    }
    return Int64(number)
  }

  /// Converts a time such as `2024-05-01T12:00:00.5+02:00` to nanoseconds since 1970. Go's zero time, in the year 1,
  /// marks a permanent node and becomes 0. Returns nil for a malformed text.
  static func expiration(_ text: String) -> Int64? {
    guard !text.hasPrefix("0001-") else { return 0 }
    // A `Date` is too coarse for nanoseconds, so it gets only the whole seconds.
    let fraction: Substring = text.drop { $0 != "." }.dropFirst().prefix(while: \.isNumber)
    guard let date = try? Date(text.replacing(".\(fraction)", with: ""), strategy: .iso8601),
      let nanoseconds = Int64((fraction + "000000000").prefix(9))
    else { return nil }
    let seconds = Int64(date.timeIntervalSince1970)
    return min(max(seconds, 1), Int64.max / 1_000_000_000 - 1) * 1_000_000_000 + nanoseconds
  }
}
