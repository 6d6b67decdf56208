import MartletFlags

/// The flags that all commands have.
enum GlobalFlags {
  static let all: [Flag] = [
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
    Flag("password", "Password for --user"),
    Flag("text", .bool, "", "Write keys and values in JSON output as text instead of base64"),
    Flag("user", "User name[:password] for authentication; prompts for a missing password"),
    Flag(
      "write-out",
      short: "w",
      .string,
      "simple",
      "Output format: simple, json, fields, table or protobuf",
      values: .words(OutputFormat.allCases.map(\.rawValue))
    ),
  ]

  /// The flag that stands alone, without a command.
  static let version = Flag("version", .bool, "", "Print the version")

  /// Environment variables with etcdctl's prefix that do not belong to a flag.
  static let otherVariables: Set<String> = [
    "ETCDCTL_API", "ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END",
  ]

  /// Sets flags from environment variables, and then from the configuration file. Like etcdctl, throws when the
  /// flag of a variable is also given on the command line.
  static func apply(environment: [String: String], to values: inout FlagValues) throws {
    let variables = FlagEnvironment(environment, prefix: "ETCDCTL_", flags: all)
    for (flag, variable, raw) in variables.values {
      // Environment files from Windows leave a carriage return after the value. User names and
      // passwords are not trimmed, because white space may belong to them.
      let text = ["user", "password"].contains(flag.name) ? raw : TextList.trimmed(raw)
      guard !text.isEmpty else { continue }
      guard !values.isSet(flag.name) else {
        throw Failure(
          .error,
          "conflicting environment variable \"\(variable)\" is shadowed by corresponding "
            + "command-line flag (either unset environment variable or disable flag)"
        )
      }
      if let objection = CommandLineParser.parser(for: all).objection(to: text, for: flag) {
        throw Failure.badArguments(
          "invalid value \(GoText.quoted(text)) for \(variable): \(objection)"
        )
      }
      values.set(flag.name, text)
    }
    for name in variables.unknown where !otherVariables.contains(name) {
      Streams.warn("unrecognized environment variable \(name)=\(environment[name] ?? "")")
    }
    if let version = environment["ETCDCTL_API"], !version.isEmpty, version != "3" {
      throw Failure(.error, "unsupported API version \(version)")
    }
    try ConfigFile.apply(environment: environment, to: &values)
  }
}
