package import MartletEvents
package import MartletFlags

/// One flag of the server. The command line, the environment, the configuration file and `--help`
/// all use the same table of flags, `FlagTable`.
package struct ServerFlag: Sendable {
  typealias Slot<Value> = WritableKeyPath<ServerConfiguration, Value>

  /// The type of a flag's value, and the setting that it is stored in: nil when there is none.
  ///
  /// Immutable, and safe to share between threads: a slot is a literal key path, which captures no
  /// mutable state.
  enum Kind: @unchecked Sendable {
    case text(Slot<String>?)
    /// One of the given words, in upper or lower case. An empty value stands for the flag's
    /// default, unless it is one of the words.
    case choice([String], Slot<String>?)
    case state
    case bool(Slot<Bool>?)
    case integer(Slot<Int>?)
    /// A number of seconds, or a duration.
    case seconds(Slot<Int>)
    /// An integer that counts milliseconds.
    case milliseconds(Slot<Duration>)
    /// A duration in Go's syntax, e.g. `1h30m`.
    case duration(Slot<Duration>?)
    /// A duration that may begin with a number of days, e.g. `7d` or `1d12h`.
    case longDuration(Slot<Duration>)
    /// Comma-separated texts.
    case list(Slot<[String]>)
    /// A bool that sets a feature gate.
    case gate(String)
    /// Comma-separated feature gates. They are added after those that deprecated flags set, and so
    /// take precedence.
    case gates
    /// The flags that are handled before all others: `--config-file`, `--help` and `--version`.
    case command
  }

  /// The effect of the flag in this build.
  package enum Effect: Hashable, Sendable {
    case works
    /// The value is validated but has no effect. A value other than the default is logged at
    /// startup.
    case acceptedWithoutEffect
    /// An old name of another flag, which gets the value.
    case renamed(to: String)
    /// The flag is unnecessary. The event explains why, and is logged when the value is not the
    /// default.
    case needless(ServerEvent)
    /// The flag has no effect, and later releases of etcd do not have it either. The text says why,
    /// or what to use instead.
    case gone(String)
  }

  package let definition: Flag
  let kind: Kind
  package let effect: Effect

  /// Without `defaultText`, the default is the value of the flag's setting in `ServerConfiguration()`.
  init(
    _ name: String,
    _ kind: Kind,
    default defaultText: String? = nil,
    _ effect: Effect,
    _ help: String
  ) {
    let isSwitch =
      switch kind {
      case .bool, .gate: true
      case .command: name != "config-file"
      default: false
      }
    // Values are checked by `apply`, so the parser only has to know which flags need none.
    definition = Flag(
      name,
      short: name == "help" ? "h" : nil,
      isSwitch ? .bool : .string,
      defaultText ?? kind.text(in: ServerConfiguration()),
      help
    )
    self.kind = kind
    self.effect = effect
  }

  /// A flag that works.
  init(_ name: String, _ kind: Kind, default defaultText: String? = nil, _ help: String) {
    self.init(name, kind, default: defaultText, .works, help)
  }

  package var name: String { definition.name }
  package var defaultText: String { definition.defaultText }

  /// The flag's value as it is written on a command line; nil if that is the default.
  package func changedText(in configuration: ServerConfiguration) -> String? {
    var defaults = ServerConfiguration()
    defaults.memory = configuration.memory
    let text = kind.text(in: configuration)
    return text == kind.text(in: defaults) ? nil : text
  }

  /// The flag's value, also if it is a default that has shrunk with the memory limit.
  package func text(in configuration: ServerConfiguration) -> String {
    let text: String = kind.text(in: configuration)
    return text == kind.text(in: ServerConfiguration()) ? defaultText : text
  }
}

extension ServerFlag.Kind {
  /// The setting's value as it is written on a command line; empty, zero or false without a setting.
  fileprivate func text(in configuration: ServerConfiguration) -> String {
    switch self {
    case .text(let slot?), .choice(_, let slot?): configuration[keyPath: slot]
    case .state: configuration.initialClusterState.rawValue
    case .bool(let slot?): String(configuration[keyPath: slot])
    case .integer(let slot): String(slot.map { configuration[keyPath: $0] } ?? 0)
    case .seconds(let slot): String(configuration[keyPath: slot])
    case .milliseconds(let slot): String(Int(configuration[keyPath: slot] / .milliseconds(1)))
    case .duration(let slot?), .longDuration(let slot):
      GoDuration.text(configuration[keyPath: slot])
    case .list(let slot): configuration[keyPath: slot].joined(separator: ",")
    default: ""
    }
  }
}

extension ServerFlag {
  /// Puts a value into the configuration.
  ///
  /// Throws a description of the expected value, e.g. "expected true or false". With
  /// `allowsNanoseconds`, a duration may also be an integer, as in etcd's configuration files.
  func apply(
    _ text: String,
    to configuration: inout ServerConfiguration,
    allowsNanoseconds: Bool
  ) throws(Mismatch) {
    switch kind {
    case .text(let slot):
      if let slot { configuration[keyPath: slot] = text }
    case .choice(let choices, let slot):
      let word = text.isEmpty && !choices.contains("") ? defaultText : text
      let choice =
        choices.first { $0 == word } ?? choices.first { $0.lowercased() == word.lowercased() }
      guard let choice else { throw Mismatch("expected \(choices.joined(separator: " or "))") }
      if let slot { configuration[keyPath: slot] = choice }
    case .state:
      guard let state = InitialClusterState(rawValue: text) else {
        throw Mismatch("expected new or existing")
      }
      configuration.initialClusterState = state
    case .bool(let slot):
      guard let value = GoValue.bool(text) else { throw Mismatch("expected true or false") }
      if let slot { configuration[keyPath: slot] = value }
    case .gate(let gate):
      guard let value = GoValue.bool(text) else { throw Mismatch("expected true or false") }
      configuration.featureGates.append("\(gate)=\(value)")
    case .integer(let slot):
      // Some of etcd's flags are unsigned 64-bit integers. Values above `Int.max` are reduced to
      // it.
      let large = UInt64(text).map { Int(clamping: $0) }
      guard let value = GoValue.integer(text) ?? large else {
        throw Mismatch("expected an integer")
      }
      if let slot { configuration[keyPath: slot] = value }
    case .seconds(let slot):
      let duration = GoDuration.parse(text)?.components
      let whole = duration.flatMap { $0.attoseconds == 0 ? Int($0.seconds) : nil }
      guard let value = GoValue.integer(text) ?? whole else {
        throw Mismatch("expected a number of seconds, or a duration like 5m")
      }
      configuration[keyPath: slot] = value
    case .milliseconds(let slot):
      let value = GoValue.integer(text).map { Duration.milliseconds($0) } ?? GoDuration.parse(text)
      guard let value, value >= .zero, value <= .milliseconds(Int32.max),
        GoDuration.nanoseconds(value).isMultiple(of: 1_000_000)
      else { throw Mismatch("expected a number of milliseconds, or a duration like 1s") }
      configuration[keyPath: slot] = value
    case .duration(let slot):
      let integer = allowsNanoseconds ? Int64(text) : nil
      guard let value = integer.map({ Duration.nanoseconds($0) }) ?? GoDuration.parse(text) else {
        throw Mismatch("expected a duration like 300ms, 5s or 1h30m")
      }
      if let slot { configuration[keyPath: slot] = value }
    case .longDuration(let slot):
      guard let value = GoDuration.parse(text) else {
        throw Mismatch("expected a duration like 90m, 12h or 7d")
      }
      configuration[keyPath: slot] = value
    case .list(let slot):
      configuration[keyPath: slot] = TextList.items(text)
    case .gates:
      configuration.featureGates += TextList.items(text)
    case .command: break
    }
  }

  /// Says what kind of value was expected.
  package struct Mismatch: Error {
    package let expected: String
    init(_ expected: String) { self.expected = expected }
  }
}

extension ServerFlag.Mismatch: CustomStringConvertible {
  package var description: String { "expected \(expected)" }
}
