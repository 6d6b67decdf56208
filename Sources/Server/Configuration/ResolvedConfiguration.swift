package import MartletBase
package import MartletMemberFiles
package import MartletMembership
import MartletObjectStore
package import MartletReplica
package import MartletTLS

/// A checked configuration, with its URLs and other texts parsed. The server is built from it.
package struct ResolvedConfiguration: Sendable {
  package internal(set) var source: ServerConfiguration
  /// Where the data is kept; never empty.
  package let dataDirectoryPath: String
  /// Nil without encryption. A member that restarts within its process must keep this object.
  package let keyring: Keyring?
  /// The keys of the backup, the one that encrypts first. A member that restarts within its process must keep them too.
  package let backupKeyrings: [Keyring]
  package var clientListeners: [ServerURL]
  /// When there are any, these serve plain HTTP, and `clientListeners` serve only gRPC.
  package var clientHTTPListeners: [ServerURL]
  package var metricsListeners: [ServerURL]
  /// None when there is no TLS.
  package internal(set) var security: TransportSecurityPlan?
  package var peerListeners: [ServerURL]
  /// None when there is no TLS between members.
  package internal(set) var peerSecurity: PeerSecurityPlan?
  package internal(set) var oldAccess: OldAccess?
  package let advertiseClientURLs: [ServerURL]
  package let advertisePeerURLs: [ServerURL]
  /// By the flags alone, like `quotaBytes`; see `EffectiveSettings`. Nil when automatic compaction is disabled.
  package let compaction: CompactionPolicy.Mode?
  package let logSettings: LogSettings
  /// The most applied entries before the store is flushed; never 0.
  package let snapshotCount: Int
  /// The quota in bytes with its default filled in; none when there is no limit.
  package let quotaBytes: Int?

  /// The quota that 0 stands for: 2 GiB.
  package static let quotaBytesDefault = 2 << 30

  package mutating func use(_ memory: MemoryPlan) {
    source.memory = memory
  }

  /// Removes `--force-new-cluster`, which is an operator's decision for one start.
  package mutating func stopForcingNewCluster() {
    source.forceNewCluster = false
  }

  /// The advertised client URLs with the peer port. etcd 3.5 serves clients there too.
  package var unservedClientURLs: [String] {
    let served: [ServerURL] = clientListeners + clientHTTPListeners
    // Behind a NAT, the listener's port says nothing about the advertised ones.
    return advertiseClientURLs.filter { url in
      !url.isUnixSocket && !served.contains { $0.port == url.port }
        && [peerListeners, advertisePeerURLs].allSatisfy { $0.contains { $0.port == url.port } }
    }.map(\.description)
  }
}

extension ServerConfiguration {
  /// Checks each value, and whether they fit together.
  public func validate() throws(ConfigurationError) {
    _ = try resolve()
  }

  /// Checks each value, and whether they fit together, and parses URLs and other texts.
  package func resolve() throws(ConfigurationError) -> ResolvedConfiguration {
    if let adoption = managed?.adoption, adoption.stage.keepsOldAccess {
      return try resolveKeepingOldAccess(adoption)
    }
    try checkSingleFlags()
    let protection = ProtectionRules(self)
    try protection.checkPorts()
    let clientListeners = try Self.listeners(listenClientURLs, of: "listen-client-urls")
    let httpListeners =
      try listenClientHTTPURLs.isEmpty
      ? [] : Self.listeners(listenClientHTTPURLs, of: "listen-client-http-urls")
    for url in httpListeners where clientListeners.contains(where: { $0.sharesAddress(with: url) })
    {
      throw .invalid(
        "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url \(url)."
      )
    }
    let metricsListeners =
      try listenMetricsURLs.isEmpty
      ? [] : Self.listeners(listenMetricsURLs, of: "listen-metrics-urls")
    let advertisePeerURLs = try Self.urls(
      initialAdvertisePeerURLs,
      of: "initial-advertise-peer-urls"
    )
    let peerListeners = try Self.listeners(listenPeerURLs, of: "listen-peer-urls")
    // A member with data uses the membership on disk and ignores the bootstrap flags.
    let hasData: Bool = DataDirectory.hasData(path: dataDirectoryPath)
    if !hasData { try rejectV2Discovery() }
    if !hasData, try discoveryPlan() == nil, discoverySRV.isEmpty {
      try protection.check(founders: founders().all)
    }
    var source = self
    source.maxRequestBytes = min(maxRequestBytes, Bound.requestBytesMax)
    let keyring = encryptionKeyFile.isEmpty ? nil : Keyring(path: encryptionKeyFile)
    return ResolvedConfiguration(
      source: source,
      dataDirectoryPath: dataDirectoryPath,
      keyring: keyring,
      backupKeyrings: backupKeyrings(sharing: keyring),
      clientListeners: clientListeners,
      clientHTTPListeners: httpListeners,
      metricsListeners: metricsListeners,
      security: try transportSecurity(clientListeners + httpListeners, metrics: metricsListeners),
      peerListeners: peerListeners,
      peerSecurity: try peerSecurity(peerListeners),
      advertiseClientURLs: try Self.urls(advertiseClientURLs, of: "advertise-client-urls"),
      advertisePeerURLs: advertisePeerURLs,
      compaction: try compactionMode(quotaBytes: quotaBytes),
      logSettings: try LogSettings(self),
      snapshotCount: snapshotCount == 0 ? Self.snapshotCountDefault : snapshotCount,
      quotaBytes: quotaBytes
    )
  }

  /// Reports all flags that are invalid by themselves. Their combinations can only be judged afterwards.
  private func checkSingleFlags() throws(ConfigurationError) {
    var errors = ConfigurationErrors()
    errors.attempt(try checkNumbers())
    for gate in featureGates { errors.attempt(try FeatureGates.check([gate])) }
    errors.attempt(try checkBackupURL())
    for (flag, urls) in [
      ("listen-client-urls", listenClientURLs), ("listen-client-http-urls", listenClientHTTPURLs),
      ("listen-metrics-urls", listenMetricsURLs), ("listen-peer-urls", listenPeerURLs),
    ] where !urls.isEmpty {
      errors.attempt(try Self.listeners(urls, of: flag))
    }
    errors.attempt(try Self.urls(initialAdvertisePeerURLs, of: "initial-advertise-peer-urls"))
    errors.attempt(try Self.urls(advertiseClientURLs, of: "advertise-client-urls"))
    errors.attempt(try compactionMode(quotaBytes: quotaBytes))
    errors.attempt(try LogSettings(self))
    try errors.check()
  }

  func checkBackupURL() throws(ConfigurationError) {
    guard !backupURL.isEmpty else { return }
    let url: ObjectStoreURL
    do {
      url = try ObjectStoreURL(backupURL)
    } catch {
      throw .invalid("--backup-url: \(error).")
    }
    guard
      url.description.split(separator: "/").dropFirst(2).last.flatMap(HistoryID.init(name:)) == nil
    else {
      throw .invalid(
        "--backup-url must not end in the name of a history; the cluster chooses that."
      )
    }
  }

  /// A key file may be a pipe, which can be read only once.
  private func backupKeyrings(sharing keyring: Keyring?) -> [Keyring] {
    effectiveBackupKeyFiles.map { path in
      if let keyring, keyring.path == path { keyring } else { Keyring(path: path) }
    }
  }

  private static func urls(
    _ texts: [String],
    of flag: String
  ) throws(ConfigurationError) -> [ServerURL] {
    do {
      return try ServerURL.list(texts)
    } catch {
      throw .invalid("--\(flag): \(error).")
    }
  }

  /// Parses addresses to listen on. Throws for host names, because what they resolve to may change.
  private static func listeners(
    _ texts: [String],
    of flag: String
  ) throws(ConfigurationError) -> [ServerURL] {
    let urls = try urls(texts, of: flag)
    for url in urls where !url.isUnixSocket && !IPAddress.isListenable(url.host) {
      throw .invalid(
        "--\(flag): expected an IP address or localhost to listen on, found \(url). Host names "
          + "are allowed only in advertised URLs."
      )
    }
    return urls
  }

  /// The members that `--initial-cluster` names, and this member among them. A member without data
  /// founds a cluster with them, or joins theirs.
  package func founders() throws(ConfigurationError) -> (
    all: InitialCluster, own: InitialCluster.Entry
  ) {
    let advertisePeerURLs = try Self.urls(
      initialAdvertisePeerURLs,
      of: "initial-advertise-peer-urls"
    )
    guard !name.isEmpty, !name.contains(","), !name.contains("=") else {
      throw .invalid("--name must not be empty or contain ',' or '='.")
    }
    let cluster: InitialCluster
    do {
      cluster = try InitialCluster(initialCluster)
    } catch {
      throw .invalid("--initial-cluster: \(error).")
    }
    guard let own = cluster[name] else {
      let names = cluster.entries.map(\.name).joined(separator: ", ")
      throw .invalid(
        "--initial-cluster does not contain this member's own name, \(name.debugDescription); "
          + "it contains \(names)."
      )
    }
    guard PeerURLs.areEqual(own.peerURLs, advertisePeerURLs) else {
      let inCluster = own.peerURLs.map(\.description).joined(separator: ",")
      let advertised = advertisePeerURLs.map(\.description).joined(separator: ",")
      throw .invalid(
        "--initial-cluster has \(inCluster) for \(name), but --initial-advertise-peer-urls has "
          + "\(advertised); they must be the same."
      )
    }
    return (cluster, own)
  }

  /// How the founders are looked up at a discovery service; none when they are not.
  package func discoveryPlan() throws(ConfigurationError) -> DiscoveryPlan? {
    guard discoveryService.isUsed else { return nil }
    let plan = try DiscoveryPlan(discoveryService)
    guard discoverySRV.isEmpty else {
      throw .invalid("--discovery-srv and --discovery-endpoints are mutually exclusive.")
    }
    guard initialClusterState == .new else {
      throw .invalid(
        "--discovery-endpoints is for bootstrapping a new cluster; a member that joins one "
          + "(--initial-cluster-state=existing) requires --initial-cluster."
      )
    }
    return plan
  }

  private func rejectV2Discovery() throws(ConfigurationError) {
    guard discoveryURL.isEmpty else {
      throw .invalid(
        "--discovery: v2 discovery is not supported, as in etcd 3.7 and later; use "
          + "--discovery-token and --discovery-endpoints, --discovery-srv or --initial-cluster."
      )
    }
  }
}
