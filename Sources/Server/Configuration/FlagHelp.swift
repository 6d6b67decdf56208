import MartletFlags

extension FlagTable {
  /// The text of `--help`.
  static var help: String {
    var text = """
      Usage: martlet [flags]           Run a cluster member
             martlet init              Create a secure cluster, and run its first member
             martlet join TOKEN        Join such a cluster, and run a member
             martlet adopt             Convert a cluster with etcd's flags to such a cluster
             martlet admin-config      Write an administrator's credentials for such a cluster
             martlet pod               Run a member in a pod of a Kubernetes StatefulSet
             martlet version           Print the version
             martlet gateway start     Run a TCP gateway in front of a cluster
             martlet grpc-proxy start  Run a gRPC proxy in front of a cluster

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
