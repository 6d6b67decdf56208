import Glibc
import MartletConfiguration
import MartletConversion
import MartletEtcdFiles
import MartletFiles
import MartletLog
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletStandby
import MartletStartRules
import MartletTLS

/// Look: tries everything that can fail without touching data. It writes nothing.
package struct Preflight {
  /// Reads the files of a feature that this target does not know.
  package typealias FileCheck = () throws -> Void

  private(set) var errors: [(code: String, error: any Error)] = []
  private(set) var warnings: [String] = []
  private(set) var peerCertificateDefect: String?
  let listeners: ListenerSockets

  /// The log's first segment, and an empty store.
  private static let newMemberBytes: Int = LogConfiguration().firstSegmentBytes + 64 << 10

  init(
    _ configuration: ResolvedConfiguration,
    _ survey: DirectorySurvey,
    _ checks: [FileCheck],
    needsAccess: Bool = true
  ) {
    listeners = ListenerSockets(configuration, isRunning: survey.user != nil)
    let source = configuration.source
    let directory = survey.directory
    if needsAccess {
      attempt("access") { try Self.checkAccess(to: directory, isEtcds: survey.etcd != nil) }
    }
    warnings += attempt("files") { try configuration.keyring?.keyFile().warning.map { [$0] } } ?? []
    if let failure = survey.failure { attempt("data-dir") { throw failure } }
    for check in checks { attempt("files", check) }
    if !source.standbyOf.isEmpty, survey.facts.standby != .promoted {
      attempt("flags") { try StandbyPlan(configuration) }
    }
    if needsAccess, let audit = AuditSettings(source) {
      attempt("files") { try Self.checkOutput(audit.path, of: "--audit-log") }
    }
    // A managed member issues its certificates later.
    let (client, peer) =
      source.managed == nil
      ? (configuration.security, configuration.peerSecurity)
      : (configuration.oldAccess?.security, configuration.oldAccess?.peerSecurity)
    attempt("certificate") { try client?.checkFiles() }
    peerCertificateDefect = attempt("certificate") {
      try peer.flatMap { try Self.defect(of: $0, configuration) }
    }
    for (url, code) in listeners.failures where code != EACCES || needsAccess {
      attempt("port") {
        throw StartError.listen(address: "\(url)", reason: String(cString: strerror(code)))
      }
    }
    warnings += configuration.unservedClientURLs.map {
      "--advertise-client-urls: \($0) has the peer port, where Martlet serves no clients; advertise a port of --listen-client-urls"
    }
    checkSpace(survey)
  }

  @discardableResult
  private mutating func attempt<Value>(_ code: String, _ check: () throws -> Value?) -> Value? {
    do {
      return try check()
    } catch {
      if !errors.contains(where: { "\($0.error)" == "\(error)" }) { errors.append((code, error)) }
      return nil
    }
  }

  private static func checkAccess(to directory: DataDirectory, isEtcds: Bool) throws {
    for folder in directory.folders + (isEtcds ? [directory.path + "/member/snap"] : []) {
      try DataDirectory.checkAccess(folder)
    }
    let written: [String] = [
      StateFile.lock.path(in: directory.path), directory.databaseFile,
      DataDirectory.etcdDatabase(path: directory.path),
    ]
    let log: [String] = ((try? Files.list(directory.logPath)) ?? []).filter {
      SegmentNames.isOwn($0) && $0.hasSuffix(".log")
    }
    for file in written + log.map({ "\(directory.logPath)/\($0)" })
    where Files.exists(file) && access(file, R_OK | W_OK) != 0 {
      throw DataDirectoryError.notWritable(file, errno)
    }
  }

  /// Opens a file that exists, except a FIFO, whose reader would see its end.
  static func checkOutput(_ name: String, of flag: String) throws(StartError) {
    guard case .file(let path) = LogSettings.Output(name) else { return }
    var info = stat()
    do throws(FileError) {
      if stat(path, &info) != 0, errno == ENOENT, !path.hasSuffix("/") {
        let folder: String = Files.parent(of: Files.followingLinks(path))
        try FileError.check(.open, path) { access(folder + "/.", W_OK) }
      } else if info.st_mode & S_IFMT == S_IFIFO {
        try FileError.check(.open, path) { access(path, W_OK) }
      } else {
        try OpenFile(path, flags: O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY).close()
      }
    } catch {
      throw .failed("\(flag): cannot open \(path): \(error.reason)")
    }
  }

  /// The path of the audit log, if that is a FIFO or a device.
  static func auditPipe(of configuration: ResolvedConfiguration) -> String? {
    guard let audit = AuditSettings(configuration.source),
      case .file(let path) = LogSettings.Output(audit.path), Files.isSpecial(path)
    else { return nil }
    return path
  }

  static func openAuditPipe(of configuration: ResolvedConfiguration) throws(StartError) -> OpenFile?
  {
    guard let path = auditPipe(of: configuration) else { return nil }
    do {
      return try OpenFile(path, flags: O_WRONLY | O_NONBLOCK | O_NOCTTY)
    } catch {
      let reason: String = error.code == ENXIO ? "the FIFO has no reader" : error.reason
      throw .failed("--audit-log: cannot open \(path): \(reason)")
    }
  }

  /// Throws if a file is invalid. etcd accepts some certificates that peers would reject.
  private static func defect(
    of peers: PeerSecurityPlan,
    _ configuration: ResolvedConfiguration
  ) throws -> String? {
    try peers.listening.checkFiles()
    let dialing = try ClientTLS(peers.dialing)
    guard peers.listening.automatic == nil, configuration.source.managed == nil,
      configuration.advertisePeerURLs.allSatisfy(\.isSecure)
    else { return nil }
    let files: [String] =
      [configuration.source.peerTLS.certificateFile]
      + (peers.listening.requiresClientCertificate ? [peers.dialing.certificateFile] : [])
    for file in files {
      if let defect = try dialing.defect(ofCertificateIn: file) {
        return "the other members would reject \(file): \(defect)"
      }
    }
    return nil
  }

  /// A member with data starts on a full disk, and serves reads, unless its store has to be converted.
  private mutating func checkSpace(_ survey: DirectorySurvey) {
    attempt("space") { try survey.conversion?.steps() }
    let path: String = survey.directory.path
    let places: [String] = [survey.directory.databasePath, path, Files.parent(of: path)]
    guard let free = places.lazy.compactMap(DiskSpace.freeBytes).first else { return }
    let own: Int = survey.directory.logPath.hasPrefix(path) ? Self.newMemberBytes : 0
    // An interrupted take-over has files that the next one deletes.
    let hasFiles: Bool = Files.exists(survey.directory.databaseFile)
    let likely: Int = own + (survey.etcd?.databaseBytes ?? 0)
    guard free < likely else { return }
    let text: String =
      "the disk of \(path) has \(free >> 20) MiB free, and the member needs up to \(likely >> 20 + 1) MiB"
    guard !hasFiles, survey.directory.identity == nil, free < own else {
      return warnings.append(text)
    }
    attempt("space") { throw StartError.failed("\(text): no space left on device") }
  }
}
