/// A value that Kubernetes' API server has encrypted: `k8s:enc:PROVIDER:VERSION:NAME:` and the ciphertext. The name is
/// that of the key, or of the KMS plugin.
struct EncryptedValue {
  /// The provider, its version and the name, as far as the value has them.
  private let parts: [String]
  private let byteCount: Int

  static let prefix = Array("k8s:enc:".utf8)
  private static let headerBytesMax = 512

  /// `value` must begin with `prefix`.
  init(_ value: [UInt8]) {
    parts = value.prefix(Self.headerBytesMax).dropFirst(Self.prefix.count)
      .split(separator: UInt8(ascii: ":"), maxSplits: 3, omittingEmptySubsequences: false)
      .dropLast().map { String(decoding: ScalarText.string(Array($0)), as: UTF8.self) }
    byteCount = value.count
  }

  var lines: TextLines {
    var lines = TextLines()
    lines.add("# encrypted by the Kubernetes API server", indent: 0)
    let names = ["provider", "version", parts.first == "kms" ? "plugin" : "key"]
    for (name, part) in zip(names, parts) { lines.add("\(name): \(part)", indent: 0) }
    lines.add("bytes: \(byteCount)", indent: 0)
    return lines
  }

  var summary: String { (["encrypted:"] + parts).joined(separator: " ") }
}
