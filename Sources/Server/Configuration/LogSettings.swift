package import Logging

/// The settings of the log, from the flags.
package struct LogSettings: Hashable, Sendable {
  package enum Format: String, Sendable {
    case json
    case console
  }

  package enum Output: Hashable, Sendable {
    case standardError
    case standardOutput
    /// The journal of systemd.
    case journal
    case file(String)

    /// The output that an item of `--log-outputs` stands for.
    package init(_ name: String) {
      switch name {
      case "default", "stderr": self = .standardError
      case "stdout": self = .standardOutput
      case "systemd/journal": self = .journal
      default: self = .file(name)
      }
    }
  }

  package let level: Logger.Level
  package let format: Format
  /// In the order given, without duplicates, never empty.
  package let outputs: [Output]
  /// When log files are rotated; nil when they never are.
  package let rotation: LogRotation?

  /// The values that `--log-level` takes.
  package static let levelNames = [
    "debug", "info", "warn", "error", "dpanic", "panic", "fatal",
  ]

  package init(
    level: Logger.Level,
    format: Format,
    outputs: [Output],
    rotation: LogRotation? = nil
  ) {
    self.rotation = rotation
    self.level = level
    self.format = format
    self.outputs = outputs
  }

  init(_ configuration: ServerConfiguration) throws(ConfigurationError) {
    guard let level = Self.level(named: configuration.logLevel) else {
      throw .invalid(
        "--log-level must be one of \(Self.levelNames.joined(separator: ", ")) (is "
          + "\(configuration.logLevel.debugDescription))."
      )
    }
    guard let format = Format(rawValue: configuration.logFormat) else {
      throw .invalid(
        "--log-format must be json or console (is \(configuration.logFormat.debugDescription))."
      )
    }
    let names = configuration.logOutputs
    guard !names.isEmpty, names.allSatisfy({ !$0.isEmpty }) else {
      throw .invalid("--log-outputs must name at least one output.")
    }
    guard names == ["default"] || !names.contains("default") else {
      throw .invalid("--log-outputs: default cannot be combined with other outputs.")
    }
    var outputs: [Output] = []
    for output in names.map(Output.init) where !outputs.contains(output) { outputs.append(output) }
    let rotation = try LogRotation(json: configuration.logRotationJSON)
    let fileCount = outputs.count { if case .file = $0 { true } else { false } }
    guard !configuration.enableLogRotation || fileCount == 1 else {
      throw .invalid("--log-outputs requires a single file path when --enable-log-rotation is set.")
    }
    self.init(
      level: level,
      format: format,
      outputs: outputs,
      rotation: configuration.enableLogRotation ? rotation : nil
    )
  }

  /// The level that a name of `--log-level` stands for.
  package static func level(named name: String) -> Logger.Level? {
    switch name {
    case "debug": .debug
    case "info": .info
    case "warn": .warning
    case "error": .error
    case "dpanic", "panic", "fatal": .critical
    default: nil
    }
  }

  /// The level of an additional name that etcd 3.4 takes when the level is changed at run time.
  package static func olderLevel(named name: String) -> Logger.Level? {
    switch name {
    case "critical": .critical
    case "warning": .warning
    case "notice": .notice
    case "trace": .trace
    default: nil
    }
  }

  /// The name that a level has in the log.
  package static func name(of level: Logger.Level) -> String {
    switch level {
    case .trace, .debug: "debug"
    case .info, .notice: "info"
    case .warning: "warn"
    case .error: "error"
    case .critical: "fatal"
    }
  }
}
