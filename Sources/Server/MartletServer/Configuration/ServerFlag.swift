package import MartletEvents
import MartletFlags

/// One flag of the server. The command line, the environment, the configuration file and `--help`
/// all use the same table of flags, `FlagTable`.
package struct ServerFlag: Sendable {
  typealias Slot<Value> = WritableKeyPath<ServerConfiguration, Value>

  /// The type of a flag's value, and the setting that it is stored in: nil when there is none.
  ///
  /// This is safe to share between threads because a slot is a literal key path, which captures no
  /// mutable state.
  enum Kind: @unchecked Sendable {
    case text(Slot<String>?)
    /// One of the given words, in upper or lower case. An empty value stands for the flag's
    /// default, unless it is one of the words.
    case choice([String], Slot<String>?)
    case state
    case bool(Slot<Bool>?)
    case integer(Slot<Int>?)
    case number
    /// An integer that counts milliseconds.
    case milliseconds(Slot<Duration>?)
    /// A duration in Go's syntax, e.g. `1h30m`.
    case duration(Slot<Duration>?)
    /// Comma-separated texts.
    case list(Slot<[String]>?)
    /// A bool that sets a feature gate.
    case gate(String)
    /// Comma-separated feature gates. They are added after those that deprecated flags set, and so
    /// take precedence.
    case gates
    /// The flags that are handled before all others: `--config-file`, `--help` and `--version`.
    case command
  }

  /// What setting the flag does in this build.
  package enum Effect: Hashable, Sendable {
    case works
    /// The value is checked and has no effect, which the log says at start when it is not the
    /// default.
    case acceptedWithoutEffect
    /// An old name of another flag, which gets the value.
    case renamed(to: String)
    /// What the flag asks for is not needed, as the event says that is logged when the value is not the default.
    case needless(ServerEvent)
    /// The flag has no effect, and later releases of etcd do not have it either. The text says why,
    /// or what to use instead.
    case gone(String)
  }

  package enum Group: String, CaseIterable, Sendable {
    case member = "Member"
    case clustering = "Clustering"
    case security = "Security"
    case auth = "Auth"
    case monitoring = "Profiling and monitoring"
    case logging = "Logging"
    case tracing = "Distributed tracing"
    case tuning = "Tuning"
    case unsafe = "Unsafe (may break what the consensus protocol guarantees)"
    case old = "Of older releases"
  }

  package let name: String
  let kind: Kind
  package let defaultText: String
  package let group: Group
  package let effect: Effect
  package let help: String

  init(
    _ name: String,
    _ kind: Kind,
    _ defaultText: String,
    _ group: Group,
    _ effect: Effect,
    _ help: String
  ) {
    self.name = name
    self.kind = kind
    self.defaultText = defaultText
    self.group = group
    self.effect = effect
    self.help = help
  }

  /// A flag that works.
  init(
    _ name: String,
    _ kind: Kind,
    _ defaultText: String,
    _ group: Group,
    _ help: String
  ) {
    self.init(name, kind, defaultText, group, .works, help)
  }

  /// The environment variable that sets the flag.
  package var environmentName: String {
    "ETCD_"
      + name.uppercased().split(separator: "-", omittingEmptySubsequences: false)
      .joined(separator: "_")
  }

  /// Whether the flag may stand without a value.
  package var isBool: Bool {
    switch kind {
    case .bool, .gate: true
    default: false
    }
  }
}

extension ServerFlag {
  /// Puts a value into the configuration.
  ///
  /// Throws what was expected, e.g. "expected true or false". With `allowsNanoseconds`, a duration
  /// may also be an integer, as in etcd's configuration files.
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
    case .number:
      guard let value = Double(text), value.isFinite else { throw Mismatch("expected a number") }
    case .milliseconds(let slot):
      guard let value = GoValue.integer(text), value >= 0, value <= Int(Int32.max) else {
        throw Mismatch("expected a number of milliseconds")
      }
      if let slot { configuration[keyPath: slot] = .milliseconds(value) }
    case .duration(let slot):
      try applyDuration(text, slot, &configuration, allowsNanoseconds)
    case .list(let slot):
      if let slot { configuration[keyPath: slot] = TextList.items(text) }
    case .gates:
      configuration.featureGates += TextList.items(text)
    case .command: break
    }
  }

  private func applyDuration(
    _ text: String,
    _ slot: Slot<Duration>?,
    _ configuration: inout ServerConfiguration,
    _ allowsNanoseconds: Bool
  ) throws(Mismatch) {
    let integer = allowsNanoseconds ? Int64(text) : nil
    guard let value = integer.map({ Duration.nanoseconds($0) }) ?? GoDuration.parse(text) else {
      throw Mismatch("expected a duration like 300ms, 5s or 1h30m")
    }
    if let slot { configuration[keyPath: slot] = value }
  }

  /// Says what kind of value was expected.
  struct Mismatch: Error {
    let expected: String
    init(_ expected: String) { self.expected = expected }
  }
}
