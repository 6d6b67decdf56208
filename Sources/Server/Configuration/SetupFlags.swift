package import MartletFlags

/// The flags of `martlet init` and `martlet join`. Both also take the server's flags, except those in `derived`.
package enum SetupFlags {
  /// The flags that both commands have and the server has not.
  package static let common = [
    Flag(
      "address",
      .list,
      "",
      "Host name or IP address of this machine, for members and clients. Repeat it to add public "
        + "addresses and gateways (HOST or HOST:PORT). Default: the address of the route to the "
        + "network, detected again when the machine has lost it."
    ),
    Flag(
      "find-peers-at",
      .list,
      "",
      "New address of another member (HOST or HOST:PORT), if all members have moved and do not share "
        + "a subnet. May be repeated."
    ),
    Flag("client-port", .string, "2379", "Port for clients."),
    Flag("peer-port", .string, "2380", "Port for other members."),
    Flag(
      "admin-config",
      .string,
      "",
      "File to write an administrator's credentials to, for martletctl --config. Default: "
        + "~/.config/martlet/config.yaml for init, none for join."
    ),
  ]

  /// A joining member gets this value from the cluster.
  package static let certificateValidity = Flag(
    "certificate-validity",
    .string,
    "2160h",
    "Validity of the certificates that members issue for themselves, and renew halfway."
  )

  package static let recoveryKeyFile = Flag(
    "recovery-key-file",
    .string,
    "",
    "With --keep-data or --standby-of: the key from martletctl authority recovery-key. The cluster "
      + "keeps its certificate authorities, so that clients keep their files."
  )

  /// Is only saved: the member ID that the token of `martlet join` has named.
  package static let invitedID = Flag("invited-id", .string, "", "")

  /// All flags that a settings file may have.
  package static let saved =
    common + [certificateValidity, recoveryKeyFile, invitedID] + FlagTable.definitions

  /// The server's flags that follow from the others, or that do not fit such a cluster.
  package static let derived: Set<String> = [
    "advertise-client-urls", "initial-advertise-peer-urls", "initial-cluster",
    "initial-cluster-state", "initial-cluster-token", "discovery", "discovery-endpoints",
    "discovery-srv", "cert-file", "key-file", "trusted-ca-file", "client-cert-auth", "auto-tls",
    "peer-cert-file", "peer-key-file", "peer-client-cert-file", "peer-client-key-file",
    "peer-trusted-ca-file", "peer-client-cert-auth", "peer-auto-tls",
  ]

  /// The lists whose values add up when the flag is repeated. For other flags the last value counts, as in etcd.
  package static let repeatable: Set<String> = ["address", "audit-reads", "find-peers-at"]

  package static let nameBytesMax = 63
  package static let nameRule =
    "up to \(nameBytesMax) letters, digits, dots, hyphens and underscores, beginning with a letter "
    + "or a digit"

  /// Whether a text follows `nameRule`. Such a name needs no quoting in a shell or in `--initial-cluster`.
  package static func isName(_ text: String) -> Bool {
    func isAlphanumeric(_ character: Character) -> Bool {
      character.isASCII && (character.isLetter || character.isNumber)
    }
    return text.utf8.count <= nameBytesMax && text.first.map(isAlphanumeric) == true
      && text.allSatisfy { isAlphanumeric($0) || ".-_".contains($0) }
  }
}
