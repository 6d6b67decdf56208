import MartletConfiguration
import MartletFlags

/// The flags of `martlet pod`.
enum PodFlags {
  static let own: [Flag] =
    [
      Flag("name", "Name of the pod, such as demo-etcd-0. Default: the host name."),
      Flag(
        "domain",
        "DNS name of the headless Service, such as demo-etcd-headless.default.svc.cluster.local."
      ),
      Flag("data-dir", "Data directory. It must be a subdirectory of the volume."),
      Flag(
        "managed",
        .bool,
        "true",
        "Manage TLS and authentication, as martlet init does. If false, etcd's flags for TLS apply."
      ),
      Flag(
        "service-host",
        .list,
        "",
        "Name under which clients reach the Service (HOST or HOST:PORT), for managed certificates. May be "
          + "repeated. The first is the endpoint in --client-secret."
      ),
    ] + SetupFlags.common.filter { $0.name.hasSuffix("-port") } + [
      Flag("probe-port", .string, "2382", "Port for /livez and /readyz, without TLS."),
      Flag(
        "state-secret",
        "Existing Secret in which the pods coordinate. Default: the StatefulSet's name with -state."
      ),
      Flag(
        "client-secret",
        "Existing Secret in which a managed cluster keeps an application's credentials."
      ),
      Flag(
        "client-user",
        .string,
        "app",
        "User of --client-secret. A missing one is created with its certificate."
      ),
      Flag(
        "client-prefix",
        "Prefix of the keys that --client-user may read and write, instead of all keys."
      ),
      Flag(
        "root-password-file",
        "Enable authentication, and create root with the password in this file if it is missing."
      ),
      Flag(
        "recovery-key-file",
        "Key with which a restore keeps the certificate authorities. A new cluster adopts it."
      ),
      Flag(
        "other-key-file",
        "Previous or next encryption key, for a rotation. Data with this key changes to --encryption-key-file."
      ),
      Flag(
        "quorum-timeout",
        .duration,
        "30s",
        "Time without a quorum after which the pod's status offers a recovery."
      ),
      Flag(
        "service-account-dir",
        .string,
        "/var/run/secrets/kubernetes.io/serviceaccount",
        "Directory with the files token, ca.crt and namespace, for the Kubernetes API."
      ),
    ]

  static let all: [Flag] =
    own + FlagTable.definitions.filter { flag in !own.contains { $0.name == flag.name } }

  /// The server's flags that follow from the pod's identity. Images and other charts set their variables, which are ignored.
  static let derived: Set<String> = [
    "listen-client-urls", "advertise-client-urls", "listen-peer-urls",
    "initial-advertise-peer-urls",
    "initial-cluster", "initial-cluster-state", "initial-cluster-token", "discovery",
    "discovery-endpoints",
    "discovery-srv",
  ]

  /// The server's flags that do not fit a pod.
  static let unsupported: Set<String> = [
    "wal-dir", "config-file", "force-new-cluster", "standby-of",
  ]

  static var help: String {
    """
    Usage: martlet pod [flags]

    Run a member in a pod of a Kubernetes StatefulSet. The pods create their cluster, follow
    the number of replicas, and replace a member whose volume is lost.

    The flags of `martlet help flags` are accepted too, except those for URLs, the initial cluster,
    discovery, a configuration file, a standby and a separate log directory.

    Flags:
    \(own.map { HelpLayout.paragraph($0, mark: "", showsDefault: true) }.joined(separator: "\n"))
    """
  }
}
