import MartletConfiguration
import MartletCrypto
import MartletFiles
import MartletFlags

extension SignedTokens {
  /// The checked options of `--auth-token jwt`, with the contents of the files that they name.
  struct Options: Sendable {
    var method: SignatureAlgorithm
    /// The content of `priv-key`: PEM, or for HS methods the secret itself.
    var privateKey: [UInt8]?
    /// The content of `pub-key`: PEM of a key or a certificate.
    var publicKey: [UInt8]?
    var ttl: Duration

    static let ttlDefault = Duration.seconds(300)
    private static let names = ["pub-key", "priv-key", "sign-method", "ttl"]

    init(_ words: [String]) throws(ConfigurationError) {
      var values: [String: String] = [:]
      for word in words {
        let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        let name = String(parts[0])
        guard parts.count == 2, Self.names.contains(name) else {
          throw .invalid(
            "--auth-token jwt takes \(Self.names.joined(separator: ", ")), each with =, "
              + "not \(word.debugDescription)."
          )
        }
        guard values.updateValue(String(parts[1]), forKey: name) == nil else {
          throw .invalid("--auth-token jwt specifies \(name) twice.")
        }
      }
      guard let text = values["sign-method"], let method = SignatureAlgorithm(rawValue: text) else {
        let all = SignatureAlgorithm.allCases.map(\.rawValue).joined(separator: ", ")
        throw .invalid(
          "--auth-token jwt needs sign-method, one of \(all) "
            + "(got \(values["sign-method"] ?? "none"))."
        )
      }
      self.method = method
      ttl = try Self.ttl(values["ttl"])
      // Every byte of a secret counts, as in etcd.
      privateKey = try Self.file(values["priv-key"], "priv-key", isText: !method.isSymmetric)
      publicKey = try Self.file(values["pub-key"], "pub-key", isText: true)
      if method.isSymmetric && privateKey == nil {
        throw .invalid("--auth-token jwt with sign-method=\(text) needs priv-key, the secret.")
      }
      guard privateKey != nil || publicKey != nil else {
        throw .invalid("--auth-token jwt needs priv-key, or pub-key to verify tokens only.")
      }
    }

    private static func ttl(_ text: String?) throws(ConfigurationError) -> Duration {
      guard let text else { return ttlDefault }
      guard let ttl = GoDuration.parse(text), ttl > .zero else {
        throw .invalid("--auth-token jwt: ttl must be a duration such as 10m (got \(text)).")
      }
      return ttl
    }

    private static func file(
      _ path: String?,
      _ name: String,
      isText: Bool
    ) throws(ConfigurationError) -> [UInt8]? {
      guard let path else { return nil }
      do throws(EditedFile.Failure) {
        let bytes: [UInt8] = try EditedFile.bytes(path)
        return isText ? try EditedFile.decoded(bytes) : bytes
      } catch {
        throw .invalid(
          "--auth-token jwt: \(name) cannot be read from \(path.debugDescription): \(error.reason)."
        )
      }
    }
  }
}
