import MartletBase
import MartletFlags
import MartletMembership

// The flags of a member that `martlet adopt` converts. It is restarted with its usual command, whose flags are saved, so
// that `martlet --data-dir` is equivalent from then on.
extension SavedSettings {
  /// These describe the old access, or the bootstrap.
  private static let replaced: Set<String> = SetupFlags.derived.union([
    "listen-client-urls", "listen-client-http-urls", "listen-peer-urls", "client-cert-file",
    "client-key-file", "client-cert-allowed-hostname",
    "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "peer-skip-client-san-verification",
    "experimental-peer-skip-client-san-verification", "self-signed-cert-validity",
  ])
  /// Those of the old authorities are not saved. A managed member applies any list that it is given.
  private static let revocationLists: Set<String> = ["client-crl-file", "peer-crl-file"]

  /// Nil unless the member comes from `martlet adopt`.
  package var adoptionStage: Adoption.Stage? {
    get { values[SetupFlags.adoption.name].flatMap { Adoption.Stage(rawValue: $0) } }
    set { values[SetupFlags.adoption.name] = newValue?.rawValue }
  }

  /// Whether a flag is ignored once the old access has ended.
  static func isReplacedByAdoption(_ flag: String) -> Bool {
    replaced.contains(flag) || flag.hasPrefix("discovery")
  }

  /// The settings for a start with the server flags `given`, which are in their saved form.
  package func adopting(_ given: [String: String]) throws(ConfigurationError) -> SavedSettings {
    guard let stage = adoptionStage, stage != .finished else { return self }
    let name: String = values["name"] ?? ""
    // Every complete command has the name, unless that is the default.
    let isComplete: Bool = stage == .prepared || given["name"] != nil
    guard !isComplete || given["name", default: ServerConfiguration().name] == name else {
      throw .invalid(
        "\(dataDirectory) holds member \(name), which `martlet adopt` is converting. Start it with "
          + "its usual flags and variables, including --name=\(ShellText.value(name, or: "NAME"))."
      )
    }
    var next = self
    if isComplete { next.values = values.filter { FlagTable.flag($0.key) == nil } }
    for (flag, text) in given where !flag.hasPrefix("discovery") {
      next.values[flag] = String(text.map { $0.isNewline ? " " : $0 })
    }
    next.values["name"] = name
    if stage == .finishing { try next.endOldAccess() }
    return next
  }

  private mutating func endOldAccess() throws(ConfigurationError) {
    let listeners: [ServerURL] = (try? ServerURL.list(values["listen-peer-urls"] ?? "")) ?? []
    let former = FormerListeners(values)
    let addresses: [MemberAddress] = try addresses()
    values = values.filter {
      !Self.isReplacedByAdoption($0.key) && !Self.revocationLists.contains($0.key)
    }
    values["listen-client-urls"] = former.clientURLs(for: addresses, port: try port("client-port"))
    values["listen-peer-urls"] = former.peerURLs(for: addresses[0], port: try port("peer-port"))
    // The peer port is forwarded to another one.
    if !listeners.isEmpty, !listeners.contains(where: { "\($0.port)" == values["peer-port"] }) {
      values["listen-peer-urls"] = listeners.compactMap(\.withTLS?.description).joined(
        separator: ","
      )
    }
    // The default mode of a managed member would give the retention another meaning.
    if values["auto-compaction-retention"] != nil, values["auto-compaction-mode"] == nil {
      values["auto-compaction-mode"] = ServerConfiguration().autoCompactionMode
    }
  }

  /// The settings to save when the member has started with these.
  package var afterStart: SavedSettings {
    var next = self
    next.adoptionStage = adoptionStage?.afterStart
    return next
  }
}
