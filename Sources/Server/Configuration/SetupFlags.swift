import Glibc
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

  /// Is only saved: an `Adoption.Stage`.
  package static let adoption = Flag("adoption", .string, "", "")

  /// These apply to one start, and must not be repeated by the next.
  private static let unsaved: Set<String> = [
    "data-dir", "keep-data", "force-new-cluster", "max-feature-level", "config-file",
  ]

  /// The given flags as they are saved. Paths are absolute, so that a restart works from any directory.
  package static func savedForm(of given: [String: String]) -> [String: String] {
    var values: [String: String] = [:]
    for (name, text) in given where !unsaved.contains(name) {
      let isPath: Bool =
        name.hasSuffix("-file") || name.hasSuffix("-dir")
        || ["admin-config", "audit-log"].contains(name)
      values[name] = isPath ? paths(in: text, of: name).map(absolute).joined(separator: ",") : text
    }
    values["log-outputs"] = values["log-outputs"].map { text in
      TextList.items(text).map { LogSettings.Output($0) == .file($0) ? absolute($0) : $0 }
        .joined(separator: ",")
    }
    return values
  }

  /// The paths in the value of a flag that names one file or several.
  package static func paths(in text: String, of flag: String) -> [String] {
    flag == "backup-key-file" ? TextList.items(text) : [text]
  }

  package static func absolute(_ path: String) -> String {
    guard !path.isEmpty, !path.hasPrefix("/"), let directory = getcwd(nil, 0) else { return path }
    defer { free(directory) }
    return "\(String(cString: directory))/\(path)"
  }

  /// All flags that a settings file may have.
  package static let saved =
    common + [certificateValidity, recoveryKeyFile, invitedID, adoption] + FlagTable.definitions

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
