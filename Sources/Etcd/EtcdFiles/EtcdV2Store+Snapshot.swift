import MartletJSON

// Reads the JSON in etcd's snapshot files.
extension EtcdV2Store {
  /// Replaces the content of a new store.
  func load(_ json: JSONObject) throws(JSONObject.Mismatch) {
    guard let top = try json.object("Root") else { throw JSONObject.Mismatch() }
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
          throw JSONObject.Mismatch()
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
  ) throws(JSONObject.Mismatch) -> Int64 {
    guard let number: UInt64 = try json.integer(name), number < EtcdContent.indexMax / 2 else {
      throw JSONObject.Mismatch()
    }
    return Int64(number)
  }

  /// Converts a time such as `2024-05-01T12:00:00.5+02:00` to nanoseconds since 1970. Go's zero time, in the year 1,
  /// marks a permanent node and becomes 0. Returns nil for a malformed text.
  static func expiration(_ text: String) -> Int64? {
    let bytes = Array(text.utf8)
    func number(_ start: Int, _ count: Int) -> Int64? {
      guard start + count <= bytes.count else { return nil }
      let digits = String(decoding: bytes[start..<start + count], as: UTF8.self)
      return UInt32(digits).map { Int64($0) }
    }
    guard let year = number(0, 4), let month = number(5, 2), let day = number(8, 2),
      let hour = number(11, 2), let minute = number(14, 2), let second = number(17, 2),
      let zone = bytes[19...].firstIndex(where: { "Z+-".utf8.contains($0) }), zone <= 29
    else { return nil }
    guard year > 1 else { return 0 }
    var nanoseconds: Int64 = 0
    if zone > 19 {
      guard let fraction = number(20, zone - 20) else { return nil }
      nanoseconds = (zone..<29).reduce(fraction) { value, _ in value * 10 }
    }
    var seconds = days(year: year, month: month, day: day) * 86400
    seconds += hour * 3600 + minute * 60 + second
    if bytes[zone] != UInt8(ascii: "Z") {
      guard let hours = number(zone + 1, 2), let minutes = number(zone + 4, 2) else { return nil }
      let offset = hours * 3600 + minutes * 60
      seconds += bytes[zone] == UInt8(ascii: "+") ? -offset : offset
    }
    return min(max(seconds, 1), Int64.max / 1_000_000_000 - 1) * 1_000_000_000 + nanoseconds
  }

  /// Days since 1970. Years are counted from March, so that the leap day comes last.
  private static func days(year: Int64, month: Int64, day: Int64) -> Int64 {
    let years = month > 2 ? year : year - 1
    let months = (month + 9) % 12
    let leapDays = years / 4 - years / 100 + years / 400
    let dayOfYear = (153 * months + 2) / 5 + day
    return years * 365 + leapDays + dayOfYear - 719_469
  }
}
