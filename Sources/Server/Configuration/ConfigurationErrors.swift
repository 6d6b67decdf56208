import MartletFlags

/// Collects the errors of independent checks.
struct ConfigurationErrors {
  private var found: [ConfigurationError] = []

  mutating func add(_ error: ConfigurationError) {
    for each in error.all where !found.contains(each) { found.append(each) }
  }

  mutating func attempt<Value>(_ check: @autoclosure () throws(ConfigurationError) -> Value) {
    do {
      _ = try check()
    } catch {
      add(error)
    }
  }

  /// Throws the first error, with the others attached.
  func check() throws(ConfigurationError) {
    guard var first = found.first else { return }
    first.others = Array(found.dropFirst())
    throw first
  }
}

extension ConfigurationError {
  package var all: [ConfigurationError] {
    var first: ConfigurationError = self
    first.others = []
    return [first] + others
  }
}

extension LoadedConfiguration {
  /// Like `init(arguments:environment:adapt:)`, but it continues after a flag that cannot be parsed.
  package init(
    checking arguments: [String],
    environment: [String: String],
    adapt: SavedSettings.Adapter
  ) throws(ConfigurationError) {
    var errors = ConfigurationErrors()
    var accepted: [String] = []
    var rest: ArraySlice<String> = arguments[...]
    while let word = rest.popFirst() {
      var flag: [String] = [word]
      // A value may begin with a dash only if its flag needs one.
      if let value = rest.first, (try? FlagTable.parse(flag)) == nil,
        !value.hasPrefix("-") || (try? FlagTable.parse(flag + [value])) != nil
      {
        flag.append(rest.removeFirst())
      }
      do throws(ConfigurationError) {
        _ = try FlagTable.parse(flag)
        accepted += flag
      } catch {
        errors.add(error)
      }
    }
    let loaded = Result { () throws(ConfigurationError) in
      try LoadedConfiguration(arguments: accepted, environment: environment, adapt: adapt)
    }
    errors.attempt(try loaded.get())
    try errors.check()
    self = try loaded.get()
  }
}
