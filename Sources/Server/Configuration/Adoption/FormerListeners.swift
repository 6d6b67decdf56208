import MartletMembership

/// The interfaces on which a member listened before `martlet adopt`, so that the adoption opens no others.
struct FormerListeners {
  /// The hosts of one kind of URLs.
  private struct Hosts {
    let listened: [String]
    let advertised: [String]

    /// The default of each flag is on loopback.
    init(listened: String?, advertised: String?) {
      self.listened = Self.hosts(in: listened)
      self.advertised = Self.hosts(in: advertised)
    }

    private static func hosts(in text: String?) -> [String] {
      let urls: [ServerURL] = (try? ServerURL.list(text ?? "http://localhost:1")) ?? []
      return urls.filter { !$0.isUnixSocket }.map { FormerListeners.normalized($0.host) }
    }

    /// The listeners that a connection to `host` has reached; nil if that is unknown. It may have been forwarded.
    func serving(_ host: String) -> [String]? {
      listened.contains(host) ? [host] : advertised.contains(host) ? listened : nil
    }
  }

  private let clients: Hosts
  private let peers: Hosts

  /// `flags` are those of the old access.
  init(_ flags: [String: String]) {
    clients = Hosts(
      listened: flags["listen-client-urls"],
      advertised: flags["advertise-client-urls"]
    )
    peers = Hosts(
      listened: flags["listen-peer-urls"],
      advertised: flags["initial-advertise-peer-urls"]
    )
  }

  /// The value of `--listen-client-urls`; nil for the default of a managed member.
  func clientURLs(for addresses: [MemberAddress], port: Int) -> String? {
    Self.urls(for: addresses, port: port, own: clients, other: peers)
  }

  /// The value of `--listen-peer-urls`; nil for the default of a managed member.
  func peerURLs(for address: MemberAddress, port: Int) -> String? {
    Self.urls(for: [address], port: port, own: peers, other: clients)
  }

  /// Nil if the member has listened on all interfaces, needs only loopback, or was given a new address.
  private static func urls(
    for addresses: [MemberAddress],
    port: Int,
    own: Hosts,
    other: Hosts
  ) -> String? {
    guard !addresses.allSatisfy(\.isLoopback) else { return nil }
    var hosts: [String] = own.listened
    for address in addresses {
      let host: String = normalized(address.host)
      let loopback: [String]? = address.isLoopback ? [host] : nil
      guard let serving = own.serving(host) ?? other.serving(host) ?? loopback else { return nil }
      hosts += serving
    }
    var urls: [String] = []
    for host in hosts {
      // A wildcard is no address.
      guard let url = (try? MemberAddress(host))?.url(defaultPort: port) else { return nil }
      if !urls.contains(url) { urls.append(url) }
    }
    return urls.joined(separator: ",")
  }

  /// One socket cannot be bound twice.
  private static func normalized(_ host: String) -> String {
    let name: String = host.lowercased()
    return name == "localhost" ? "127.0.0.1" : name
  }
}
