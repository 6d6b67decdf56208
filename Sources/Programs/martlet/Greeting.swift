import Glibc
import Logging
import MartletBase
import MartletFlags
import MartletMembership
import MartletServer

/// The lines that a member prints on a terminal, when no flag configures its log.
enum Greeting {
  static let logSettings = LogSettings(level: .warning, format: .console, outputs: [.standardError])

  /// Programs that start etcd on a pseudo-terminal wait for these words of its log.
  static let ready: String = "The member is ready to serve client requests."

  /// Under etcd's name, the log is always etcd's.
  static func replacesLog(of loaded: LoadedConfiguration) -> Bool {
    isatty(STDERR_FILENO) == 1 && !loaded.hasLogSettings && ProcessArguments.programName != "etcd"
  }

  static func starting(_ configuration: ResolvedConfiguration) -> String {
    "Martlet \(Version.martlet) is starting member \(configuration.source.name.debugDescription)."
      + (configuration.source.initialCluster.contains(",")
        ? " It serves when a quorum is running." : "")
  }

  static func serving(_ member: EmbeddedMember, _ configuration: ResolvedConfiguration) -> String {
    let isSecure = configuration.clientListeners.allSatisfy(\.isSecure)
    let needsLogin = member.isAuthenticationEnabled && configuration.source.managed == nil
    let tool = "martletctl" + toolFlags(configuration.source) + (needsLogin ? " --user root" : "")
    let commands =
      member.isStandby ? ["standby status"] : ["put greeting hello", "get greeting", "status"]
    return """

        Clients  \(member.clientAddresses.joined(separator: ", ")) (\(isSecure ? "with" : "without") TLS)
        Data     \(SetupFlags.absolute(configuration.dataDirectoryPath))

      \(member.isStandby ? "It is a read-only standby. " : "")Try this in another terminal:

      \(commands.map { "  \(tool) \($0)" }.joined(separator: "\n"))

      Ctrl-C stops the member. Only warnings and errors follow; --log-level info shows the whole log.
      """
  }

  /// The advice after a start that could not bind an address.
  static func listeningAdvice(isManaged: Bool) -> String {
    let flags =
      isManaged
      ? "--client-port and --peer-port"
      : "--listen-client-urls, --advertise-client-urls and --listen-peer-urls"
    return "Is Martlet or etcd running already? Stop it, or choose other ports with \(flags)."
  }

  /// The flags with which martletctl reaches the member. For a managed one, the administrator's file has them.
  private static func toolFlags(_ configuration: ServerConfiguration) -> String {
    guard configuration.managed == nil, let url = configuration.advertiseClientURLs.first else {
      return ""
    }
    // Even the default: without it, an administrator's file would lead to another cluster.
    var flags = " --endpoints \(ShellText.value(url, or: "URL"))"
    guard url.hasPrefix("https") || url.hasPrefix("unixs") else { return flags }
    flags +=
      configuration.clientTLS.certificateFile.isEmpty
      ? " --insecure-skip-tls-verify" : " --cacert CA_FILE"
    if configuration.clientTLS.requiresClientCertificate { flags += " --cert FILE --key FILE" }
    return flags
  }
}
