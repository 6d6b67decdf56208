import MartletBase
package import MartletFiles
import MartletFlags
import MartletMemberFiles

/// The file `settings` in the data directory of a managed member: the flags of `martlet init` or `martlet join`, one per
/// line. The server's URLs and TLS flags are derived from them at every start.
package struct SavedSettings: Hashable, Sendable {
  /// Adapts the settings to the machine before a start, and returns the warnings for the log.
  package typealias Adapter = (inout SavedSettings) -> [ConfigurationNotice]

  package let dataDirectory: String
  /// By the names of the flags. Several addresses are separated by commas.
  package var values: [String: String] = [:]
  /// The values that were taken from the machine instead of a flag. The file has them in comments.
  private var detected: [String: String] = [:]

  private static let heading = """
    # The settings of this member, saved by `martlet init` or `martlet join`: one flag per line.
    # Changes take effect at the next start. Flags and environment variables take precedence.

    """
  private static let detectedMark = "# Detected, and compared with the machine at every start: "
  private static let certificateValidities = Duration.seconds(10)...Duration.seconds(87_600 * 3600)
  package static let addressCountMax = 32

  package init(dataDirectory: String) {
    self.dataDirectory = dataDirectory
  }

  package var path: String { StateFile.settings.path(in: dataDirectory) }

  /// Whether the member gets its authorities from its data: a restored one until it is first ready, and a standby until
  /// its promotion is complete. It needs its recovery key only for that long.
  package func isRecovering(_ managed: ManagedSettings) -> Bool {
    !managed.recoveryKeyFile.isEmpty && StateFile.firstStart.exists(in: dataDirectory)
  }

  /// Whether a flag still has the value that was detected, so that it may follow the machine.
  package func isDetected(_ flag: String) -> Bool {
    detected[flag] != nil && detected[flag] == values[flag]
  }

  package mutating func setDetected(_ flag: String, _ value: String?) {
    values[flag] = value
    detected[flag] = value
  }

  /// Takes over the flags that the operator has given.
  package mutating func set(_ given: [String: String]) {
    for (flag, value) in given {
      values[flag] = value
      detected[flag] = nil
    }
  }

  // MARK: The file

  /// Throws if a value is not valid.
  package func check() throws(ConfigurationError) {
    _ = (try managed(), try serverFlags())
  }

  /// Whether the settings and the authorities exist. An unrelated file named `settings` must not affect a member that is
  /// started with etcd's flags.
  package var isComplete: Bool {
    Files.exists(path)
      && Files.exists(ManagedFiles(dataDirectory: dataDirectory).peerAuthority.certificate)
  }

  /// Nil when the directory is not a managed member's.
  package static func read(dataDirectory: String) throws(ConfigurationError) -> SavedSettings? {
    var settings = SavedSettings(dataDirectory: dataDirectory)
    guard settings.isComplete else {
      guard StateFile.managed.exists(in: settings.dataDirectory) else { return nil }
      throw settings.incompleteError
    }
    let text: String
    do {
      text = try EditedFile.text(settings.path)
    } catch {
      throw .file("\(ConfigurationFile.place(settings.path, line: nil)): \(error).")
    }
    let lines = text.split(omittingEmptySubsequences: false) { $0.isNewline }
    for line in lines where line.hasPrefix(detectedMark) {
      let parts = line.dropFirst(detectedMark.count).split(separator: "=", maxSplits: 1)
      if parts.count == 2 { settings.detected[String(parts[0])] = String(parts[1]) }
    }
    for (index, line) in lines.map({ TextList.trimmed($0) }).enumerated()
    where !line.isEmpty && !line.hasPrefix("#") {
      do throws(FlagError) {
        guard !line.prefix(while: { $0 != "=" }).contains(where: \.isWhitespace) else {
          throw FlagError("expected --flag=value")
        }
        let parsed = try FlagParser(.go, flags: SetupFlags.saved).parse([line])
        guard let (name, value) = parsed.values.given.first else {
          throw FlagError("expected --flag=value")
        }
        let earlier =
          SetupFlags.repeatable.contains(name) ? settings.values[name].map { $0 + "," } : nil
        settings.values[name] = (earlier ?? "") + value
      } catch {
        throw .file("\(ConfigurationFile.place(settings.path, line: index + 1)): \(error).")
      }
    }
    do throws(ConfigurationError) {
      try settings.check()
    } catch {
      throw .file("\(ConfigurationFile.place(settings.path, line: nil)): \(error)")
    }
    return settings
  }

  private var incompleteError: ConfigurationError {
    let files = ManagedFiles(dataDirectory: dataDirectory)
    let problem =
      Files.exists(path)
      ? "\(files.peerAuthority.certificate) is missing. Copy the files *-ca.pem and *-ca-key.pem into "
        + "\(files.directory) from another member."
      : "\(path) is missing. Write it again, with the lines --name=NAME and --address=HOST and any "
        + "other flags, and run `martlet --data-dir \(ShellText.value(dataDirectory, or: "DIRECTORY"))`."
    return .file(
      "this member was created by `martlet init` or `martlet join`, but \(problem) The only member "
        + "of a cluster can instead get new authorities from `martlet init --keep-data`."
    )
  }

  /// Replaces the file atomically, and keeps the operator's comments. No value may contain a line break.
  package func write() throws(FileError) {
    let comments: [String: String] = commentsByFlag
    var text: String = Self.heading
    for (flag, value) in values.sorted(by: { $0.key < $1.key }) {
      text += comments[flag] ?? ""
      if isDetected(flag) { text += "\(Self.detectedMark)\(flag)=\(value)\n" }
      text += "--\(flag)=\(value)\n"
    }
    for flag in comments.keys.sorted() where values[flag] == nil { text += comments[flag] ?? "" }
    try AtomicFile.replace(Files.followingLinks(path), with: Array(text.utf8))
  }

  /// The operator's comments in the file, by the flag that follows them.
  private var commentsByFlag: [String: String] {
    let own: [Substring] = Self.heading.split(separator: "\n")
    var comments: [String: String] = [:]
    var flag: String = ""
    for line in ((try? EditedFile.text(path)) ?? "").split(whereSeparator: \.isNewline).reversed() {
      let content: String = TextList.trimmed(line)
      if content.hasPrefix("-") {
        flag = String(content.drop { $0 == "-" }.prefix { $0 != "=" })
      } else if content.hasPrefix("#"), !own.contains(line), !line.hasPrefix(Self.detectedMark) {
        comments[flag] = "\(line)\n\(comments[flag] ?? "")"
      }
    }
    return comments
  }

  package var hasData: Bool { DataDirectory.hasData(path: dataDirectory) }

  /// Throws when the member has run before and its data is gone. The founder would otherwise start a second cluster
  /// with the ID and the certificates of the first.
  package func checkData() throws(ConfigurationError) {
    guard !hasData, !StateFile.firstStart.exists(in: dataDirectory) else { return }
    throw .invalid(
      "member \(values["name"] ?? "") has run before, but its data is not in \(dataDirectory). If "
        + "the data is lost, join again with the token from `martletctl member replace "
        + "\(values["name"] ?? "")`. If it was the only member, restore a snapshot into a new "
        + "directory, and run `martlet init --keep-data` there."
    )
  }

  // MARK: The settings

  /// The member's own address first.
  package func addresses() throws(ConfigurationError) -> [MemberAddress] {
    var addresses: [MemberAddress] = []
    for text in TextList.items(values["address"] ?? "") {
      let address = try MemberAddress(text)
      if !addresses.contains(address) { addresses.append(address) }
    }
    guard (1...Self.addressCountMax).contains(addresses.count) else {
      throw .usage("--address: expected 1 to \(Self.addressCountMax) addresses.")
    }
    guard addresses[0].port == nil else {
      throw .usage(
        "--address: the first address is this machine's and takes no port; use --client-port and "
          + "--peer-port."
      )
    }
    return addresses
  }

  package func peerURL() throws(ConfigurationError) -> String {
    try addresses()[0].url(defaultPort: port("peer-port"))
  }

  func managed() throws(ConfigurationError) -> ManagedSettings {
    let text = value(of: SetupFlags.certificateValidity.name)
    guard let validity = GoDuration.parse(text), Self.certificateValidities.contains(validity)
    else {
      throw .usage(
        "--certificate-validity: expected a duration from 10s to 87600h (units: s, m, h, d), found "
          + "\(text.debugDescription)."
      )
    }
    var managed = ManagedSettings(
      hosts: try addresses().map(\.host),
      certificateValidity: validity,
      adminConfigFile: value(of: "admin-config")
    )
    managed.recoveryKeyFile = value(of: SetupFlags.recoveryKeyFile.name)
    for text in TextList.items(value(of: "find-peers-at")).prefix(Self.addressCountMax) {
      let hint = try MemberAddress(text, flag: "find-peers-at")
      managed.peerHints.append(hint.url(defaultPort: try port("peer-port")))
    }
    managed.adoption = try adoption()
    return managed
  }

  private func adoption() throws(ConfigurationError) -> Adoption? {
    guard let text = values[SetupFlags.adoption.name] else { return nil }
    guard let stage = adoptionStage else {
      throw .usage("--adoption: \(text.debugDescription) is not a stage of `martlet adopt`.")
    }
    let addresses = try addresses()
    let clientPort = try port("client-port")
    return Adoption(
      stage: stage,
      tokenID: UInt64(value(of: SetupFlags.invitedID.name), radix: 16),
      clientURLs: addresses.map { $0.url(defaultPort: clientPort) },
      clientListeners: FormerListeners(values).clientURLs(for: addresses, port: clientPort)
        ?? listener(for: addresses, port: clientPort)
    )
  }

  /// The server's flags: the saved ones, and those that follow from them.
  func serverFlags() throws(ConfigurationError) -> [String: String] {
    let name = values["name"] ?? ""
    guard SetupFlags.isName(name) else {
      throw .usage("--name: expected \(SetupFlags.nameRule), found \(name.debugDescription).")
    }
    let addresses = try addresses()
    let clientPort = try port("client-port")
    let peerPort = try port("peer-port")
    guard clientPort != peerPort else { throw .usage("--client-port and --peer-port must differ.") }
    let saved: [String: String] = values.filter { FlagTable.flag($0.key) != nil }
    if adoptionStage?.keepsOldAccess == true { return saved }
    let files = ManagedFiles(dataDirectory: dataDirectory)
    let derived = [
      "listen-client-urls": listener(for: addresses, port: clientPort),
      "advertise-client-urls": addresses.map { $0.url(defaultPort: clientPort) }
        .joined(separator: ","),
      "listen-peer-urls": listener(for: [addresses[0]], port: peerPort),
      "initial-advertise-peer-urls": try peerURL(),
      "cert-file": files.server.certificate,
      "key-file": files.server.key,
      "trusted-ca-file": files.clientAuthority.certificate,
      "client-cert-auth": "true",
      "peer-cert-file": files.peer.certificate,
      "peer-key-file": files.peer.key,
      "peer-trusted-ca-file": files.peerAuthority.certificate,
      "peer-client-cert-auth": "true",
      // Only members have certificates from this authority, and they may connect through a NAT.
      "peer-skip-client-san-verification": "true",
      "auto-compaction-mode": ManagedSettings.compactionMode,
    ]
    return derived.merging(saved) { _, saved in saved }
  }

  /// A public address may belong to no interface, so a member listens on all of them unless it is only for this machine.
  private func listener(for addresses: [MemberAddress], port: Int) -> String {
    if addresses.allSatisfy(\.isLoopback) { return addresses[0].url(defaultPort: port) }
    let needsIPv6 = addresses.contains(where: \.isIPv6)
    return "https://\(needsIPv6 ? "[::]" : "0.0.0.0"):\(port)"
  }

  func port(_ flag: String) throws(ConfigurationError) -> Int {
    let text = value(of: flag)
    guard let port = UInt16(text), port > 0 else {
      throw .usage("--\(flag): expected a port from 1 to 65535, found \(text.debugDescription).")
    }
    return Int(port)
  }

  private func value(of flag: String) -> String {
    values[flag] ?? SetupFlags.saved.first { $0.name == flag }?.defaultText ?? ""
  }
}
