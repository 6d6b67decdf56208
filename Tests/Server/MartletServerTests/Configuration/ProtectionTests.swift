import MartletMembership
import MartletServer
import MartletTLS
import Testing

/// A member's flags, variables and configuration file. The first two are separated by white space.
struct MemberInvocation: CustomTestStringConvertible {
  let testDescription: String
  var flags: String = ""
  var variables: String = ""
  var file: String?

  init(_ name: String, flags: String = "", variables: String = "", file: String? = nil) {
    testDescription = name
    self.flags = flags
    self.variables = variables
    self.file = file
  }

  /// Nil if the configuration is accepted.
  fileprivate func error() throws -> String? {
    let folder = try TemporaryFolder()
    defer { withExtendedLifetime(folder) {} }
    var arguments: [String] = flags.split(whereSeparator: \.isWhitespace).map(String.init)
    arguments.append("--data-dir=\(folder.path)/data")
    if let file { arguments.append("--config-file=\(try folder.write(file, to: "etcd.yaml"))") }
    var environment: [String: String] = [:]
    for assignment in variables.split(whereSeparator: \.isWhitespace) {
      let name: Substring = assignment.prefix { $0 != "=" }
      environment[String(name)] = String(assignment.dropFirst(name.count + 1))
    }
    return refusal(arguments, environment)?.text
  }
}

@Suite("A protection applies, or the start fails")
struct ProtectionTests {
  private static let certificate: String = "--cert-file=c --key-file=k"
  private static let peerCertificate: String = "--peer-cert-file=c --peer-key-file=k"
  private static let image: String = """
    MARTLET_IMAGE=martlet ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
    ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379
    """

  private static func clients(_ urls: String) -> String {
    "--listen-client-urls=\(urls) --advertise-client-urls=\(urls)"
  }

  private static func peers(_ urls: String) -> String {
    "--listen-peer-urls=\(urls) --initial-advertise-peer-urls=\(urls)"
  }

  private static let kubesprayVariables: String = """
    ETCD_NAME=etcd1 ETCD_PROXY=off ETCD_METRICS=basic ETCD_INITIAL_CLUSTER_STATE=new
    ETCD_LISTEN_CLIENT_URLS=https://10.0.0.1:2379,https://127.0.0.1:2379
    ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.1:2379 ETCD_LISTEN_PEER_URLS=https://10.0.0.1:2380
    ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.0.0.1:2380 ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd
    ETCD_INITIAL_CLUSTER=etcd1=https://10.0.0.1:2380,etcd2=https://10.0.0.2:2380
    ETCD_TRUSTED_CA_FILE=ca ETCD_CERT_FILE=c ETCD_KEY_FILE=k ETCD_CLIENT_CERT_AUTH=true
    ETCD_PEER_TRUSTED_CA_FILE=ca ETCD_PEER_CERT_FILE=c ETCD_PEER_KEY_FILE=k
    ETCD_PEER_CLIENT_CERT_AUTH=True
    """

  private static let k3sFile: String = """
    name: etcd1
    listen-client-urls: https://127.0.0.1:2379,https://10.0.0.1:2379
    listen-client-http-urls: https://127.0.0.1:2382
    listen-metrics-urls: http://127.0.0.1:2381,http://10.0.0.1:2381
    listen-peer-urls: https://127.0.0.1:2380,https://10.0.0.1:2380
    advertise-client-urls: https://10.0.0.1:2379
    initial-advertise-peer-urls: https://10.0.0.1:2380
    initial-cluster: etcd1=https://10.0.0.1:2380
    client-transport-security: {cert-file: c, key-file: k, client-cert-auth: true, trusted-ca-file: ca}
    peer-transport-security: {cert-file: c, key-file: k, client-cert-auth: true, trusted-ca-file: ca}
    experimental-initial-corrupt-check: true
    experimental-watch-progress-notify-interval: 5000000000
    logger: zap
    """

  private static let installers: [MemberInvocation] = [
    MemberInvocation(
      "kubeadm",
      flags: """
        --name=node --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
        --advertise-client-urls=https://10.0.0.1:2379 \(peers("https://10.0.0.1:2380"))
        --initial-cluster=node=https://10.0.0.1:2380 --listen-metrics-urls=http://127.0.0.1:2381
        \(certificate) --trusted-ca-file=ca --client-cert-auth=true
        \(peerCertificate) --peer-trusted-ca-file=ca --peer-client-cert-auth=true
        --snapshot-count=10000 --feature-gates=InitialCorruptCheck=true
        --watch-progress-notify-interval=5s
        """
    ),
    MemberInvocation("Kubespray", variables: kubesprayVariables),
    MemberInvocation("k3s", file: k3sFile),
    MemberInvocation(
      "Patroni",
      flags: "--name etcd1 --initial-advertise-peer-urls http://etcd1:2380",
      variables: """
        ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380 ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
        ETCD_ADVERTISE_CLIENT_URLS=http://etcd1:2379 ETCD_UNSUPPORTED_ARCH=arm64
        ETCD_INITIAL_CLUSTER=etcd1=http://etcd1:2380,etcd2=http://etcd2:2380
        ETCD_INITIAL_CLUSTER_STATE=new ETCD_INITIAL_CLUSTER_TOKEN=tutorial
        """
    ),
    MemberInvocation(
      "Bitnami",
      variables: """
        MARTLET_IMAGE=bitnami-etcd ALLOW_NONE_AUTHENTICATION=yes ETCD_AUTO_TLS=false ETCD_CERT_FILE=
        ETCD_TRUSTED_CA_FILE= ETCD_CLIENT_CERT_AUTH=false ETCD_PEER_AUTO_TLS=false ETCD_ON_K8S=no
        ETCD_DISABLE_PRESTOP=no ETCD_START_FROM_SNAPSHOT=no ETCD_DISASTER_RECOVERY=no
        """
    ),
  ]

  private static let ordinary: [MemberInvocation] = [
    MemberInvocation(
      "a file with the same list in another order",
      flags: "--host-whitelist=a,b",
      file: "host-whitelist: [b, a]"
    ),
    MemberInvocation("a file with another certificate", flags: "--cert-file=old", file: k3sFile),
    MemberInvocation(
      "an old name with another value",
      variables: "\(kubesprayVariables) ETCD_CA_FILE=old"
    ),
    MemberInvocation(
      "the backup's key as a file's only key",
      flags: "--backup-key-file=k",
      file: "encryption-key-file: k"
    ),
    MemberInvocation(
      "a file beside variables that say the same",
      variables: kubesprayVariables,
      file: k3sFile
    ),
    MemberInvocation(
      "a file beside flags that say the same",
      flags: "--client-cert-auth \(certificate)",
      file: k3sFile
    ),
    MemberInvocation(
      "a file beside defaults",
      flags: "--client-cert-auth=false --tls-min-version=TLS1.2 --audit-log=",
      file: k3sFile
    ),
    MemberInvocation(
      "plain listeners on this machine beside TLS",
      flags: """
        \(clients("https://10.0.0.1:2379,http://127.0.0.1:2379,http://[::1]:2379,unix://etcd.sock"))
        \(certificate) --trusted-ca-file=ca --client-cert-auth
        """
    ),
    MemberInvocation(
      "clients that move to TLS",
      flags: "\(clients("https://10.0.0.1:2379,http://10.0.0.1:4001")) \(certificate)"
    ),
    MemberInvocation(
      "peers that move to TLS",
      flags: """
        --listen-peer-urls=http://10.0.0.1:2380,https://10.0.0.1:2381 \(peerCertificate)
        --initial-advertise-peer-urls=http://10.0.0.1:2380 --peer-trusted-ca-file=ca
        """
    ),
    MemberInvocation(
      "TLS only for metrics",
      flags:
        "\(clients("http://10.0.0.1:2379")) \(certificate) --listen-metrics-urls=https://10.0.0.1:2381"
    ),
    MemberInvocation(
      "peer certificates of a single member",
      flags: "\(peerCertificate) --peer-trusted-ca-file=ca"
    ),
    MemberInvocation(
      "old names beside the new ones",
      variables: "\(kubesprayVariables) ETCD_CA_FILE=ca ETCD_PEER_CA_FILE=ca"
    ),
    MemberInvocation(
      "variables of Kubernetes services and of scripts",
      variables: """
        ETCD_PORT=tcp://10.0.0.1:2379 ETCD_BACKUP_PORT=tcp://10.0.0.2:80 ETCD_BACKUP_DIR=/backup
        ETCD_CLIENT_CA_FILE=ca ETCD_CA_CERT_FILE=ca ETCD_CERT_DIR=/certs
        """
    ),
    MemberInvocation("a misspelled key that is off", file: "autotls: no\nencryption-keyfile:"),
    MemberInvocation("the image with a password", variables: "\(image) ETCD_ROOT_PASSWORD=p"),
    MemberInvocation("the image with consent", variables: "\(image) ALLOW_NONE_AUTHENTICATION=yes"),
    MemberInvocation(
      "the image on loopback",
      flags: clients("http://127.0.0.1:2379"),
      variables: image
    ),
    MemberInvocation("the image with client certificates", variables: image, file: k3sFile),
    MemberInvocation(
      "the image that replaces etcd's",
      flags: clients("http://0.0.0.0:2379"),
      variables: "MARTLET_IMAGE=etcd"
    ),
  ]

  @Test(arguments: installers + ordinary)
  func anOrdinaryConfigurationStarts(invocation: MemberInvocation) throws {
    #expect(try invocation.error() == nil)
  }

  private static let plainClients: String = clients("http://0.0.0.0:2379")
  private static let tlsClients: String = "\(clients("https://10.0.0.1:2379")) \(certificate)"
  private static let tlsPeers: String = "\(peers("https://10.0.0.1:2380")) \(peerCertificate)"
  private static let discovery: String = "--discovery-token=t --discovery-endpoints=http://d:1"

  /// Each is named by a part of its error.
  private static let mistakes: [MemberInvocation] = [
    MemberInvocation("--trusted-ca-file asks for", flags: "--trusted-ca-file=other", file: k3sFile),
    MemberInvocation(
      "ETCD_ENCRYPTION_KEY_FILE asks for",
      variables: "ETCD_ENCRYPTION_KEY_FILE=new",
      file: "encryption-key-file: old"
    ),
    MemberInvocation(
      "--host-whitelist asks for",
      flags: "--host-whitelist=a",
      file: "host-whitelist: [a, b]"
    ),
    MemberInvocation(
      "--tls-min-version asks for",
      flags: "--tls-min-version=TLS1.3",
      file: k3sFile + "\ntls-min-version: TLS1.2"
    ),
    MemberInvocation("Set encryption-key-file in", flags: "--encryption-key-file=k", file: ""),
    MemberInvocation(
      "--client-cert-auth asks for protection",
      flags: "--client-cert-auth",
      file: ""
    ),
    MemberInvocation("--audit-log asks for protection", flags: "--audit-log=a", file: ""),
    MemberInvocation(
      "Set tls-min-version in",
      variables: "ETCD_TLS_MIN_VERSION=TLS1.3",
      file: k3sFile
    ),
    MemberInvocation("Set peer-crl-file in", flags: "--peer-crl-file=r", file: k3sFile),
    MemberInvocation("encryption-keyfile asks for protection", file: "encryption-keyfile: k"),
    MemberInvocation("Set client-cert-auth in", file: "client_cert_auth: yes"),
    MemberInvocation("Set cert-file in", file: "client-transport-security: {cret-file: c}"),
    MemberInvocation("Set trusted-ca-file in", file: "client-transport-security: {ca-file: ca}"),
    MemberInvocation("Set auto-tls in", file: "client-transport-securty: {auto-tls: true}"),
    MemberInvocation(
      "Set peer-auto-tls in",
      file: "listen-peer-urls: http://0.0.0.0:2380\npeer-transport-security: {peer-auto-tls: true}"
    ),
    MemberInvocation(
      "Set ETCD_ENCRYPTION_KEY_FILE instead",
      variables: "ETCD_ENCRYPTION_KEYFILE=k"
    ),
    MemberInvocation("Set ETCD_ROOT_PASSWORD instead", file: "root-password: p"),
    MemberInvocation(
      "--client-cert-auth does not protect",
      flags: "\(plainClients) --client-cert-auth --trusted-ca-file=ca"
    ),
    MemberInvocation("--cert-file does not protect", flags: "\(plainClients) \(certificate)"),
    MemberInvocation(
      "--auto-tls does not protect",
      file: "listen-client-urls: http://[::]:1\nauto-tls: true"
    ),
    MemberInvocation(
      "--trusted-ca-file does not protect http://10.0.0.1:2382",
      flags: "\(tlsClients) --trusted-ca-file=ca --listen-client-http-urls=http://10.0.0.1:2382"
    ),
    MemberInvocation(
      "--peer-cert-file does not protect",
      flags: "\(peers("http://10.0.0.1:2380")) \(peerCertificate)"
    ),
    MemberInvocation(
      "--peer-client-cert-auth does not protect",
      flags: """
        \(peers("http://10.0.0.1:2380,https://10.0.0.1:2381")) \(peerCertificate)
        --peer-trusted-ca-file=ca --peer-client-cert-auth
        """
    ),
    MemberInvocation(
      "--client-cert-auth requires --trusted-ca-file",
      flags: "\(tlsClients) --client-cert-auth"
    ),
    MemberInvocation(
      "--client-crl-file requires --trusted-ca-file",
      flags: "\(tlsClients) --client-crl-file=r"
    ),
    MemberInvocation(
      "--peer-client-cert-auth requires --peer-trusted",
      flags: "\(tlsPeers) --peer-client-cert-auth"
    ),
    MemberInvocation(
      "--peer-cert-allowed-cn requires --peer-trusted",
      flags: "\(tlsPeers) --peer-cert-allowed-cn=m"
    ),
    MemberInvocation(
      "the peer URL of b is http://10.0.0.2:2380",
      flags: "\(tlsPeers) --name=a --initial-cluster=a=https://10.0.0.1:2380,b=http://10.0.0.2:2380"
    ),
    MemberInvocation(
      "--discovery-cacert requires TLS",
      flags: "\(discovery) --discovery-cacert=ca"
    ),
    MemberInvocation("ALLOW_NONE_AUTHENTICATION=yes", variables: image),
    MemberInvocation("ETCD_ROOT_PASSWORD is empty", flags: tlsClients, variables: image),
  ]

  @Test(arguments: mistakes)
  func aProtectionThatWouldNotApplyIsAnError(invocation: MemberInvocation) throws {
    let error: String = try invocation.error() ?? "accepted"
    #expect(error.contains(invocation.testDescription), "\(error)")
  }

  @Test(arguments: [[], ["--peer-trusted-ca-file=ca"]])
  func aPeerAuthorityAlsoAppliesWithAutomaticTLS(authority: [String]) throws {
    let resolved = try load(["--peer-auto-tls"] + authority).configuration.resolve()
    #expect(resolved.peerSecurity?.dialing.skipsVerification == authority.isEmpty)
  }

  @Test func discoveryWithAuthoritiesUsesTLS() throws {
    let flags: [String] = [
      "--discovery-token=t", "--discovery-endpoints=d:1", "--discovery-cacert=ca",
    ]
    let plan = try load(flags).configuration.discoveryPlan()
    #expect(plan?.urls.map(\.description) == ["https://d:1"])
  }
}
