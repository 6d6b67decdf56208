/// The readable form of a value.
package struct DecodedValue: Sendable {
  package enum Format: String, Sendable {
    case kubernetes, encrypted, json
  }

  package let format: Format
  /// UTF-8 without a final line end. Its only control characters are line ends and tabs.
  package let text: [UInt8]
  /// Whether the text ends early because of its size limit.
  package let isTruncated: Bool

  fileprivate init(_ format: Format, _ lines: TextLines) {
    self.format = format
    text = lines.text
    isTruncated = lines.isTruncated
  }
}

/// Turns the values that Kubernetes stores into text. Any bytes are safe: the time is linear in their number, and the
/// size of the text is limited.
package struct ValueDecoder: Sendable {
  private var schema = ProtoSchema.kubernetes
  /// Whether JSON objects and arrays, such as custom resources, are indented.
  package var indentsJSON = true

  /// A decoder that names only the fields of the metadata.
  package init() {}

  /// A decoder that names the fields of the `FileDescriptorSet` in a file. Throws `InputError`.
  package init(descriptorFile path: String) throws {
    try self.init(descriptors: DescriptorSetReader.content(of: path), source: path)
  }

  init(descriptors: [UInt8], source: String) throws {
    schema = try DescriptorSetReader(descriptors, source: source).schema
  }

  /// Returns nil for a value in no known format.
  package func decode(_ value: [UInt8]) -> DecodedValue? {
    if value.starts(with: EncryptedValue.prefix) {
      return DecodedValue(.encrypted, EncryptedValue(value).lines)
    }
    guard value.starts(with: KubernetesObject.magic) else {
      return indentsJSON ? IndentedJSON.lines(value).map { DecodedValue(.json, $0) } : nil
    }
    var text = MessageText(schema)
    Self.withEnvelope(of: value) { envelope in
      if let object = KubernetesObject(envelope) { return object.write(to: &text, schema) }
      text.lines.add("# not a valid Kubernetes object", indent: 0)
      text.binary(envelope, MessageText.label("raw"), indent: 0)
    }
    return DecodedValue(.kubernetes, text.lines)
  }

  /// One printable line that describes a Kubernetes object or an encrypted value; nil for all other values.
  package static func summary(of value: [UInt8]) -> String? {
    if value.starts(with: EncryptedValue.prefix) { return EncryptedValue(value).summary }
    guard value.starts(with: KubernetesObject.magic) else { return nil }
    return withEnvelope(of: value) { KubernetesObject($0)?.summary }
  }

  private static func withEnvelope<Result>(
    of value: [UInt8],
    _ body: (UnsafeRawBufferPointer) -> Result
  ) -> Result {
    value.dropFirst(KubernetesObject.magic.count).withUnsafeBytes(body)
  }
}
