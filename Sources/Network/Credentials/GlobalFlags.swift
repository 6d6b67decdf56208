package import MartletFlags

/// The flags that all commands of martletctl have. Their variables and their file also configure applications.
package enum GlobalFlags {
  package static let all: [Flag] = [
    Flag("auth-jwt-token", "Token for authentication, instead of --user and --password"),
    Flag("cacert", "CA bundle for verifying the servers' TLS certificates", values: .files),
    Flag("cert", "TLS client certificate file", values: .files),
    Flag("command-timeout", .duration, "5s", "Timeout for short-running commands"),
    Flag(
      "config",
      "YAML file with values for these flags; ~/.config/martlet/config.yaml by default",
      values: .files
    ),
    Flag("debug", .bool, "", "Write the client's debug log to standard error"),
    Flag("dial-timeout", .duration, "2s", "Timeout for connecting to an endpoint"),
    Flag("discovery-srv", short: "d", "Domain whose DNS SRV records list the endpoints"),
    Flag("discovery-srv-name", "Suffix of the service name in DNS SRV discovery"),
    Flag("endpoints", .list, "127.0.0.1:2379", "Comma-separated client endpoints of the cluster"),
    Flag("hex", .bool, "", "Print keys and values as hexadecimal escapes"),
    Flag("insecure-discovery", .bool, "true", "Accept SRV records of endpoints without TLS"),
    Flag("insecure-skip-tls-verify", .bool, "", "Skip server certificate verification (insecure)"),
    Flag("insecure-transport", .bool, "true", "Connect without TLS unless TLS is configured"),
    Flag("keepalive-time", .duration, "2s", "Idle time before a keepalive ping is sent"),
    Flag("keepalive-timeout", .duration, "6s", "Timeout for the response to a keepalive ping"),
    Flag("key", "Private key file for --cert", values: .files),
    Flag("max-recv-bytes", .integer, "0", "Maximum size of a response; 0 for 2 GiB"),
    Flag("max-request-bytes", .integer, "0", "Maximum size of a request; 0 for the server's limit"),
    Flag("password", "Password for --user"),
    Flag("text", .bool, "", "Write keys and values in JSON output as text instead of base64"),
    Flag("user", "User name[:password] for authentication; prompts for a missing password"),
    Flag(
      "write-out",
      short: "w",
      .string,
      "simple",
      "Output format: simple, json, fields, table or protobuf",
      values: .words(["simple", "json", "fields", "table", "protobuf"])
    ),
  ]

  package static let variablePrefix = "ETCDCTL_"

  /// Environment variables with etcdctl's prefix that do not belong to a flag.
  private static let otherVariables: Set<String> = [
    "ETCDCTL_API", "ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END",
  ]

  /// The variables of flags that are not blank, and the names of unknown variables with the prefix.
  package static func variables(
    in environment: [String: String]
  ) -> (values: [(flag: Flag, variable: String, text: String)], unknown: [String]) {
    let found = FlagEnvironment(environment, prefix: variablePrefix, flags: all)
    let values = found.values.compactMap { flag, variable, raw -> (Flag, String, String)? in
      // Environment files from Windows leave a carriage return after the value. User names and
      // passwords are not trimmed, because white space may belong to them.
      let text = ["user", "password"].contains(flag.name) ? raw : TextList.trimmed(raw)
      return text.isEmpty ? nil : (flag, variable, text)
    }
    return (values, found.unknown.filter { !otherVariables.contains($0) })
  }

  /// The meaning of `--user` and `--password`; nil if neither contains a password.
  package static func login(user: String, password: String) -> (name: String, password: String)? {
    guard password.isEmpty else { return (user, password) }
    guard let colon = user.firstIndex(of: ":") else { return nil }
    return (String(user[..<colon]), String(user[user.index(after: colon)...]))
  }
}
