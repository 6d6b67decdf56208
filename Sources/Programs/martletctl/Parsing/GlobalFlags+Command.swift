import MartletCredentials
import MartletFlags

extension GlobalFlags {
  /// The flag that stands alone, without a command.
  static let version = Flag("version", .bool, "", "Print the version")

  /// Sets flags from environment variables, and then from the configuration file. Like etcdctl, throws when the
  /// flag of a variable is also given on the command line.
  static func apply(environment: [String: String], to values: inout FlagValues) throws {
    let variables = variables(in: environment)
    for (flag, variable, text) in variables.values {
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
    for name in variables.unknown {
      Streams.warn("unrecognized environment variable \(name)")
    }
    if let version = environment["ETCDCTL_API"], !version.isEmpty, version != "3" {
      throw Failure(.error, "unsupported API version \(version)")
    }
    do throws(AdminConfig.Failure) {
      let ignored = try ConfigFile.apply(environment: environment, to: &values) {
        GoText.quoted($0)
      }
      if let ignored { Streams.warn("Warning: ignoring \(ignored)") }
    } catch {
      throw Failure.badArguments(error.description)
    }
  }
}
