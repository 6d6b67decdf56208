import MartletFlags

extension FlagTable {
  /// The subcommands, and the flags that most members need.
  static let overview: String = """
    Usage: martlet [flags]           Run a cluster member
           martlet --check [flags]   Show what that would do, without changes; --check=json for scripts
           martlet init              Create a secure cluster, and run its first member
           martlet join TOKEN        Join such a cluster, and run a member
           martlet adopt             Convert a cluster with etcd's flags to such a cluster
           martlet admin-config      Write an administrator's credentials for such a cluster
           martlet pod               Run a member in a pod of a Kubernetes StatefulSet
           martlet version           Print the version
           martlet gateway start     Run a TCP gateway in front of a cluster
           martlet grpc-proxy start  Run a gRPC proxy in front of a cluster

    Common flags:
      --name NAME                         The member's name (default: default)
      --data-dir PATH                     Where it stores its data (default: NAME.etcd)
      --listen-client-urls URLS           Where it serves clients (default: http://localhost:2379)
      --advertise-client-urls URLS        Where clients reach it
      --listen-peer-urls URLS             Where it serves members (default: http://localhost:2380)
      --initial-advertise-peer-urls URLS  Where the other members reach it
      --initial-cluster NAME=URL,...      The members of a new cluster, with their peer URLs
      --backup-url URL                    Back up continuously to a directory or to S3
      --config-file PATH                  Read the flags from a YAML file
      --log-level LEVEL                   debug, info, warn or error

    `martlet help flags` lists all flags, and `martlet help COMMAND` describes a command.
    """

  /// The overview, followed by all flags.
  static var help: String {
    var text = """
      \(overview)

      Flags take one or two dashes. A value follows a space or '='; boolean flags need none.
      Each flag is also an environment variable (--data-dir is ETCD_DATA_DIR) and a key of
      the configuration file. Flags override variables; with --config-file, both are ignored.
      Flags marked * are accepted for compatibility with etcd and have no effect.
      """
    for (title, flags) in sections + [("Deprecated", deprecated)] {
      text += "\n\n\(title):"
      for flag in flags {
        let mark = flag.effect == .acceptedWithoutEffect ? " *" : ""
        let showsDefault = if case .command = flag.kind { false } else { true }
        text += "\n" + HelpLayout.paragraph(flag.definition, mark: mark, showsDefault: showsDefault)
      }
    }
    return text
  }
}
