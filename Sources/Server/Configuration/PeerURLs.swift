package import MartletMembership
import MartletTLS

/// Compares lists of peer URLs, of which one may have host names and the other their addresses.
package enum PeerURLs {
  package static func name(_ left: [ServerURL], _ right: [String]) -> Bool {
    let texts = left.map(\.description).sorted()
    if texts == right.sorted() { return true }
    guard let parsed = try? ServerURL.list(right) else { return false }
    return areEqual(left, parsed)
  }

  /// Compares the texts, and, only where they differ, what the hosts resolve to.
  package static func areEqual(_ left: [ServerURL], _ right: [ServerURL]) -> Bool {
    if left.sorted() == right.sorted() { return true }
    guard left.count == right.count else { return false }
    var unmatched = right
    for url in left {
      guard
        let index = unmatched.firstIndex(of: url)
          ?? unmatched.firstIndex(where: { coincide($0, url) })
      else { return false }
      unmatched.remove(at: index)
    }
    return true
  }

  /// Whether the URLs differ only in their hosts, and those have an address in common.
  private static func coincide(_ left: ServerURL, _ right: ServerURL) -> Bool {
    guard !left.isUnixSocket, left.scheme == right.scheme, left.port == right.port else {
      return false
    }
    return !addresses(of: left.host).isDisjoint(with: addresses(of: right.host))
  }

  /// The system's first choice, and Go's, which is the first IPv4 address.
  private static func addresses(of host: String) -> Set<[UInt8]> {
    let all = SystemResolver().addresses(of: host)
    return Set(all.prefix(1) + all.filter { $0.count == 4 }.prefix(1))
  }
}
