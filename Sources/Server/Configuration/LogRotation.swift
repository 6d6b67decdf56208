import MartletYAML

/// When a log file is rotated, as `--log-rotation-config-json` says. The keys are those of etcd, which come
/// from the Go library lumberjack; case does not matter.
package struct LogRotation: Hashable, Sendable {
  /// The maximum size of a file in bytes. A line that would exceed it begins a new file.
  package var fileBytesMax = fileMebibytesDefault << 20
  /// Rotated files are removed when they are older than this many days; 0 keeps them.
  package var ageDaysMax = 0
  /// How many rotated files are kept, the newest ones; 0 keeps all.
  package var backupsMax = 0
  /// Whether the names of rotated files hold local time instead of UTC.
  package var usesLocalTime = false
  /// Whether compression was asked for. It has no effect: rotated files stay as they are.
  package var wantsCompression = false
  /// Keys in the JSON that are not known. They are ignored with a warning.
  package var unknownKeys: [String] = []

  static let fileMebibytesDefault = 100
  static let fileMebibytesMax = 1 << 20
  static let countMax = 1 << 20

  package init() {}

  /// Reads the flag's JSON; an empty text stands for the defaults. Throws an error that says what is wrong
  /// with it.
  package init(json: String) throws(ConfigurationError) {
    let flag = "--log-rotation-config-json"
    if json.isEmpty { return }
    let root: YAMLNode?
    do {
      // JSON is also valid YAML.
      root = try YAMLComposer.compose(json).root
    } catch {
      throw .invalid("\(flag): not valid JSON: \(json.debugDescription).")
    }
    guard let mapping = root?.mapping else {
      throw .invalid("\(flag): expected a JSON object, found \(json.debugDescription).")
    }
    for (key, value) in mapping {
      let name = key.text ?? ""
      switch name.lowercased() {
      case "maxsize":
        let size = try Self.count(value, name, max: Self.fileMebibytesMax)
        fileBytesMax = (size == 0 ? Self.fileMebibytesDefault : size) << 20
      case "maxage": ageDaysMax = try Self.count(value, name, max: Self.countMax)
      case "maxbackups": backupsMax = try Self.count(value, name, max: Self.countMax)
      case "localtime": usesLocalTime = try Self.bool(value, name)
      case "compress": wantsCompression = try Self.bool(value, name)
      default: unknownKeys.append(name)
      }
    }
  }

  private static func count(
    _ value: YAMLNode,
    _ name: String,
    max: Int
  ) throws(ConfigurationError) -> Int {
    guard let count = value.plainText.flatMap({ Int($0) }), (0...max).contains(count) else {
      throw .invalid(
        "--log-rotation-config-json: \(name) must be a whole number from 0 to \(max)."
      )
    }
    return count
  }

  private static func bool(_ value: YAMLNode, _ name: String) throws(ConfigurationError) -> Bool {
    guard let bool = value.text.flatMap({ Bool(YAMLFile.bool($0)) }) else {
      throw .invalid("--log-rotation-config-json: \(name) must be true or false.")
    }
    return bool
  }
}
