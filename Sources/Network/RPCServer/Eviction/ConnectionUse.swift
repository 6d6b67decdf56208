/// Who holds a connection, and whether it is in use.
package struct ConnectionUse: Equatable, Sendable {
  package enum Source: Hashable, Sendable {
    case user([UInt8])
    case host(Substring)
  }

  /// The client's address without the port.
  let host: Substring
  /// The user if one is known, otherwise the host.
  package let source: Source
  /// Whether it is established and has no request in progress.
  let isIdle: Bool
  /// In nanoseconds of the monotonic clock.
  let openingTime: UInt64

  /// `peer` is an address with its port. `user` is empty if it is unknown.
  package init(peer: String, user: [UInt8], isIdle: Bool, openingTime: UInt64) {
    host = Self.host(of: peer)
    source = user.isEmpty ? .host(host) : .user(user)
    self.isIdle = isIdle
    self.openingTime = openingTime
  }

  static func host(of peer: String) -> Substring {
    peer[..<(peer.utf8.lastIndex(of: UInt8(ascii: ":")) ?? peer.endIndex)]
  }
}
