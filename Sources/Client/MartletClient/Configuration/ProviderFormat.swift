#if ConfigurationSupport
import Configuration
import MartletFiles

/// How the keys and values of swift-configuration are stored.
struct ProviderFormat: Sendable {
  static let providerName = "MartletProvider"

  let prefix: String
  let secrets: SecretsSpecifier<String, String>
  let bytesDecoder: any ConfigBytesFromStringDecoder
  let arraySeparator: Character

  /// The key's name below the prefix.
  func name(of key: AbsoluteConfigKey) -> String { key.components.joined(separator: "/") }

  /// `bytes` is nil for a missing key. The error does not quote the value.
  func parse(
    _ bytes: [UInt8]?,
    named name: String,
    as type: ConfigType
  ) throws(ClientError) -> LookupResult {
    let key = prefix + name
    guard let bytes else { return LookupResult(encodedKey: key, value: nil) }
    guard let text = String(validating: bytes, as: UTF8.self),
      let content = content(of: text, as: type)
    else {
      throw ClientError.malformed("the value of \(key) is not a valid \(type)").with(.notDone)
    }
    let value = ConfigValue(content, isSecret: secrets.isSecret(key: name, value: text))
    return LookupResult(encodedKey: key, value: value)
  }

  private func content(of text: String, as type: ConfigType) -> ConfigContent? {
    guard type != .string else { return .string(text) }
    // A value that was put from a file or a pipe ends with a newline, and may begin with a byte order mark.
    guard let text = try? EditedFile.text(of: Array(text.utf8)) else { return nil }
    var trimmed = text.drop(while: \.isWhitespace)
    while trimmed.last?.isWhitespace == true { trimmed.removeLast() }
    let parser = EnvironmentVariablesProvider(
      environmentVariables: ["V": String(trimmed)],
      bytesDecoder: bytesDecoder,
      arraySeparator: arraySeparator
    )
    return try? parser.value(forKey: ["v"], type: type).value?.content
  }
}
#endif
