import Glibc
import MartletBase
import MartletConfiguration
import MartletCredentials
import MartletFiles
import MartletFlags
import MartletProto
import MartletReplica
import MartletTLS

/// The file with the administrator's credentials. The methods block on the disk.
struct AdminFile {
  /// The certificate in the file.
  struct Certificate: Sendable {
    let summary: CertificateSummary
    /// Whether this member has just issued it.
    let isNew: Bool
    /// Whether it has done so because the previous one is revoked.
    let replacesRevoked: Bool
  }

  let path: String
  let authorities: Authorities
  /// The directory of the member that writes the file.
  let dataDirectory: String
  /// That member's lineage, if it is running. It saves a new one only some time after its start.
  var runningLineage: UInt64?

  private static let user = "root"
  private static let validity = Duration.seconds(365 * 86_400)
  private static let heading = """
    # Credentials of the user root, for martletctl. Keep this file secret.
    # The member that wrote it renews the certificate and updates the endpoints; copies are not updated.

    """

  /// Begins the comment that lets a later `martlet init` name the directory of the cluster that owns the file.
  static let directoryMark = "# Data directory of that member: "

  /// Throws if the file must not be overwritten, or cannot be created.
  func checkIsUsable() throws(AdminConfig.Failure) {
    if Files.exists(path), try !read().settings.isEmpty { return }
    var directory: String = Files.parent(of: target)
    while !Files.exists(directory), directory.count > 1 { directory = Files.parent(of: directory) }
    do {
      try FileError.check(.write, directory) { access("\(directory)/.", W_OK) }
    } catch {
      throw unwritable(error)
    }
  }

  private func unwritable(_ error: FileError) -> AdminConfig.Failure {
    AdminConfig.Failure(path, "\(error); name a file in a writable directory with --admin-config")
  }

  /// See `ManagedCertificates.ensureAdminConfig`.
  func ensure(endpoints: [String], renews: Bool, now: Int) throws {
    do throws(FileError) {
      try Files.createDirectories(Files.parent(of: path), .ifPossible)
    } catch {
      throw unwritable(error)
    }
    let lock = AdminConfig.lockDirectory(of: path)
    defer { lock?.close() }
    let existing = Files.exists(path) ? try read() : AdminConfig()
    var config = existing
    let known = TextList.items(config[AdminConfig.memberURLs])
    // A copy must not attract the original's clients. If it takes the member's place, `follow` adds its URLs.
    let endpoints: [String] = belongsToOriginal ? known : endpoints
    config.follow(memberURLs: known + endpoints.filter { !known.contains($0) })
    try refresh(&config, now: now) { _ in renews }
    // Members that share the file must not overwrite each other's directory: the recorded one is
    // replaced only if it no longer exists.
    let isOutdated = recordedDirectory.map { !Files.exists($0) } ?? false
    if config.settings != existing.settings || isOutdated { try write(config) }
  }

  /// See `ManagedCertificates.renewAdminConfig`. Also replaces a revoked certificate.
  func renew(
    now: Int,
    isRevoked: (CertificateSummary) -> Bool = { _ in false }
  ) throws -> Certificate? {
    var certificate: Certificate?
    try update { config in
      let previous = config.identity?.summary
      try refresh(&config, now: now, isRevoked: isRevoked)
      let summary = try CertificateSummary(certificate: config["cert"])
      certificate = Certificate(
        summary: summary,
        isNew: summary != previous,
        replacesRevoked: summary != previous && previous.map(isRevoked) == true
      )
    }
    return certificate
  }

  /// See `ManagedCertificates.updateAdminConfig`.
  func follow(memberURLs: [String]) throws {
    try update { $0.follow(memberURLs: memberURLs) }
  }

  /// Changes the file if it exists, belongs to this cluster and is writable.
  private func update(_ change: (inout AdminConfig) throws -> Void) throws {
    guard access(path, W_OK) == 0 else { return }
    let lock = AdminConfig.lockDirectory(of: path)
    defer { lock?.close() }
    guard let existing = try? read(), !existing.settings.isEmpty else { return }
    var config = existing
    try change(&config)
    let isUnbound: Bool = cluster != nil && comment(after: Self.clusterMark) != cluster
    if config.settings != existing.settings || isUnbound { try write(config) }
  }

  /// The path without symbolic links, so that a link survives the replacement of its target.
  private var target: String { Files.followingLinks(path) }

  /// Reads the file. Throws unless it is empty or an administrator's file of this cluster.
  private func read() throws(AdminConfig.Failure) -> AdminConfig {
    func occupied(_ reason: String) -> AdminConfig.Failure {
      AdminConfig.Failure(
        path,
        "\(reason), and is not overwritten; move it away, or name another file with --admin-config"
      )
    }
    let file: OpenFile
    do {
      // Opening a named pipe must not block.
      file = try OpenFile(path, flags: O_RDONLY | O_NONBLOCK)
    } catch {
      throw AdminConfig.Failure(path, "\(error.reason); name another file with --admin-config")
    }
    guard file.isRegular else { throw occupied("it is not a regular file") }
    if (try? file.size()) == 0 { return AdminConfig() }
    guard let config = try? AdminConfig(reading: path),
      let trusted = try? CertificateSummary.all(in: config["cacert"])
    else { throw occupied("it has other content") }
    guard authorities.includes(anyOf: trusted), !belongsToOtherCluster else {
      throw AdminConfig.Failure(path, otherClusterText(trusted))
    }
    // The file of an ordinary user must not become an administrator's.
    guard (try? CertificateSummary(certificate: config["cert"]))?.commonName == Self.user else {
      throw occupied("it contains no certificate of the user \(Self.user)")
    }
    return config
  }

  private var recordedDirectory: String? { comment(after: Self.directoryMark) }

  /// The usual cause is a restart from another working directory, under another host name or without its volume, so the
  /// text leads to the existing data first.
  private func otherClusterText(_ trusted: [CertificateSummary]) -> String {
    let recorded = recordedDirectory
    let candidates = (recorded.map { [$0] } ?? []) + ExistingDirectory.all().map(\.dataDirectory)
    let owner = candidates.first { directory in
      let file = try? AuthorityFile(reading: ManagedFiles(dataDirectory: directory))
      return file?.authorities.includes(anyOf: trusted) == true && !isOwn(directory)
    }
    let advice: String
    if let owner = owner.map(LocalMachine.absolute) {
      advice =
        "That cluster has a member in \(owner); restart it with `martlet --data-dir \(ShellText.value(owner, or: "DIRECTORY"))`. For a "
        + "second cluster, name another file with --admin-config"
    } else {
      advice =
        (recorded.map { "That cluster had a member in \($0). " } ?? "")
        + "If its data has moved or is not mounted, restart it with `martlet --data-dir DIR`. If you "
        + "no longer need that cluster, move the file away, or name another with --admin-config"
    }
    return "it belongs to another cluster, and is not overwritten. \(advice)"
  }

  /// Updates the trusted authorities, and the certificate if it is due, revoked or from an earlier generation.
  private func refresh(
    _ config: inout AdminConfig,
    now: Int,
    isRevoked: (CertificateSummary) -> Bool
  ) throws(TLSError) {
    let state = authorities.state
    var document = PEMDocument(config["cacert"])
    let trusted = document.certificates
    let current = config.identity?.summary
    // Another member, or martletctl, may have stored a generation that this member has not heard of yet.
    let issuers: [CertificateSummary] = trusted.filter { $0.commonName == current?.issuer }
    guard issuers.isEmpty || authorities.includes(anyOf: issuers) else { return }
    document.trust(authorities.trustedClients, retired: state.retired)
    let authority = authorities.keys(of: state.active)?.client
    let generation = current.flatMap { state.generation(named: $0.issuer) }?.number ?? 0
    let isNeeded =
      current.map { isRevoked($0) || $0.needsRenewal(validity: Self.validity, now: now) }
      ?? true
    if isNeeded || generation < state.active {
      guard let authority else {
        throw .failed("this member does not have the client authority's key; use a voter")
      }
      let issued = try authority.issue(
        name: Self.user,
        purposes: [.client],
        validity: Self.validity,
        now: now
      )
      config["cacert"] = document.text
      config["cert"] = issued.certificate
      config["key"] = issued.key
    } else if trusted.contains(where: { state.retired.contains($0.commonName) }) {
      config["cacert"] = document.text
    }
  }

  /// The settings and the user's comments, without the comments that `write` adds.
  private static func body(of config: AdminConfig) -> String {
    let own: [String] =
      heading.split(separator: "\n").map(String.init) + [directoryMark, clusterMark]
    return config.text.split(separator: "\n", omittingEmptySubsequences: false)
      .filter { line in !own.contains { line.hasPrefix($0) } }.joined(separator: "\n")
  }

  private func write(_ config: AdminConfig) throws(AdminConfig.Failure) {
    let target = target
    do throws(FileError) {
      let file = try AtomicFile.replacing(path, suffix: ".martlet-new")
      if geteuid() == 0, Files.exists(target) { try file.temporary.takeOwner(of: target) }
      let directory = LocalMachine.absolute(dataDirectory).filter { !$0.isNewline }
      let owner: String = cluster.map { "\(Self.clusterMark)\($0)\n" } ?? ""
      let text =
        "\(Self.heading)\(Self.directoryMark)\(directory)\n\(owner)\(Self.body(of: config))"
      try file.temporary.write(Array(text.utf8))
      try file.commit(.ifPossible)
    } catch {
      throw unwritable(error)
    }
  }
}

extension Authorities {
  /// Whether one of the client authorities is, or has been, this cluster's.
  fileprivate func includes(anyOf others: [CertificateSummary]) -> Bool {
    let own = (try? CertificateSummary.all(in: trustedClients)) ?? []
    return others.contains { own.contains($0) || state.retired.contains($0.commonName) }
  }
}

extension AdminConfig {
  /// Updates the endpoints with the changes to the members' URLs since the last update.
  fileprivate mutating func follow(memberURLs current: [String]) {
    let previous = TextList.items(self[Self.memberURLs])
    var endpoints = TextList.items(self["endpoints"])
    endpoints.removeAll { previous.contains($0) && !current.contains($0) }
    for url in current where !previous.contains(url) && !endpoints.contains(url) {
      endpoints.append(url)
    }
    self["endpoints"] = (endpoints.isEmpty ? current : endpoints).joined(separator: ",")
    if Set(previous) != Set(current) { self[Self.memberURLs] = current.joined(separator: ",") }
  }
}
