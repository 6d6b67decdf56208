/// The health indicators in a server's `/metrics`. The page needs no password, and therefore no
/// quorum.
struct HealthMetrics: Equatable {
  private(set) var memberID: UInt64?
  private(set) var hasLeader = false
  private(set) var isMartlet = false
  private(set) var isRepairing = false
  private(set) var isStandby = false
  private(set) var quotaBytes: Int64 = 0
  /// The server and the peers that it is connected to. There is no series for a peer that it has never reached.
  private(set) var connectedMembers: Set<UInt64> = []

  /// Nil when the page is not a member's, but for example a proxy's.
  init?(_ page: [UInt8]) {
    var isMember = false
    for line in String(decoding: page, as: UTF8.self).split(separator: "\n") {
      guard line.first != "#", let space = line.lastIndex(of: " "),
        let value = Double(line[space...].dropFirst())
      else { continue }
      let name = line.prefix { $0 != "{" && $0 != " " }
      if name.hasPrefix("martlet_") { isMartlet = true }
      switch name {
      case "etcd_server_has_leader": hasLeader = value > 0
      case "martlet_repair_in_progress": isRepairing = value > 0
      case "martlet_standby_following": isStandby = true
      case "etcd_server_quota_backend_bytes": quotaBytes = Int64(exactly: value) ?? 0
      case "etcd_server_id":
        isMember = true
        memberID = Self.id("server_id", in: line)
        if let memberID { connectedMembers.insert(memberID) }
      case "etcd_network_active_peers":
        if value > 0, let id = Self.id("Remote", in: line) { connectedMembers.insert(id) }
      default: break
      }
    }
    guard isMember else { return nil }
  }

  private static func id(_ label: String, in line: Substring) -> UInt64? {
    guard let start = line.firstRange(of: "\(label)=\"")?.upperBound else { return nil }
    return UInt64(line[start...].prefix { $0 != "\"" }, radix: 16)
  }
}
