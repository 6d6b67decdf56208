/// The environment variables that stand for flags, such as `ETCD_DATA_DIR` for `--data-dir`.
package struct FlagEnvironment {
  /// The variables that are set and not empty, in the order of the flags.
  package let values: [(flag: Flag, variable: String, text: String)]
  /// The sorted names of the variables that have the prefix but belong to no flag.
  package let unknown: [String]

  package init(_ environment: [String: String], prefix: String, flags: [Flag]) {
    let names = flags.map { Self.variable(for: $0.name, prefix: prefix) }
    values = zip(flags, names).compactMap { flag, name in
      environment[name].flatMap { $0.isEmpty ? nil : (flag, name, $0) }
    }
    unknown = environment.keys.filter { $0.hasPrefix(prefix) && !names.contains($0) }.sorted()
  }

  package static func variable(for flagName: String, prefix: String) -> String {
    prefix + String(flagName.uppercased().map { $0 == "-" ? "_" : $0 })
  }
}
