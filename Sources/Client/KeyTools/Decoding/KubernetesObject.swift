import MartletProto

/// A value that begins with `k8s\0`. The rest is a `runtime.Unknown`: field 1 has `apiVersion` and `kind`, field 2 the
/// encoded object, and fields 3 and 4 are empty for protobuf. The bytes must outlive it.
struct KubernetesObject {
  private let apiVersion: UnsafeRawBufferPointer
  private let kind: UnsafeRawBufferPointer
  private let body: UnsafeRawBufferPointer
  private let envelope: WireFields

  static let magic = Array("k8s\0".utf8)
  /// Longer versions, kinds and names are not valid in Kubernetes.
  private static let nameBytesMax = 320

  /// `bytes` follow the magic number. Returns nil if they are not an envelope.
  init?(_ bytes: UnsafeRawBufferPointer) {
    envelope = WireFields(bytes)
    guard envelope.areLimited(to: 1...4), WireFields.isMessage(bytes, where: { $0.content != nil }),
      let type = envelope.content(1), WireFields.isMessage(type),
      let apiVersion = WireFields(type).content(1), let kind = WireFields(type).content(2)
    else { return nil }
    self.apiVersion = apiVersion
    self.kind = kind
    body = envelope.content(2) ?? UnsafeRawBufferPointer(start: nil, count: 0)
  }

  func write(to text: inout MessageText, _ schema: ProtoSchema) {
    text.declaredString(apiVersion, MessageText.label("apiVersion"), indent: 0)
    text.declaredString(kind, MessageText.label("kind"), indent: 0)
    for (number, name) in [(3, "contentEncoding"), (4, "contentType")] {
      guard let content = envelope.content(number), !content.isEmpty else { continue }
      text.declaredString(content, MessageText.label(name), indent: 0)
    }
    guard WireFields.isMessage(body) else {
      return text.string(body, MessageText.label("raw"), indent: 0)
    }
    var type = schema.message(apiVersion: Self.name(apiVersion), kind: Self.name(kind)) ?? .init()
    if let number = metadataNumber, type.fields[number] == nil {
      type.fields[number] = ProtoSchema.Field(
        name: "metadata",
        type: .message,
        typeName: ProtoSchema.objectMeta
      )
    }
    text.fields(body, of: type, indent: 0)
  }

  /// The version, the kind and the name, on one printable line.
  var summary: String {
    let metadata = metadataNumber.flatMap { WireFields(body).content($0) }.map { WireFields($0) }
    let path = [metadata?.content(3), metadata?.content(1)].compactMap { $0.map(Self.name) }
    let words = [
      Self.name(apiVersion), Self.name(kind), path.filter { !$0.isEmpty }.joined(separator: "/"),
    ]
    return words.filter { !$0.isEmpty }.joined(separator: " ")
  }

  private static func name(_ bytes: UnsafeRawBufferPointer) -> String {
    String(decoding: KeyText.line(Array(bytes.prefix(nameBytesMax))), as: UTF8.self)
  }

  /// The field with the `ObjectMeta`. It is field 1 in Kubernetes' own objects, but lists and `Status` have a
  /// `ListMeta` there, options have none, and some extension servers use field 2.
  private var metadataNumber: Int? {
    let candidates = [1, 2].compactMap { number -> (number: Int, fields: WireFields)? in
      guard let content = WireFields(body).content(number), Self.canBeMetadata(content) else {
        return nil
      }
      return (number, WireFields(content))
    }
    // The API server always writes the UID and the creation time.
    let complete = candidates.first { $0.fields.content(5) != nil && $0.fields.content(8) != nil }
    if let complete { return complete.number }
    let kind = Self.name(kind)
    guard !kind.hasSuffix("List"), !kind.hasSuffix("Options"), kind != "Status" else { return nil }
    return candidates.first?.number == 1 ? 1 : nil
  }

  private static func canBeMetadata(_ bytes: UnsafeRawBufferPointer) -> Bool {
    let known = ProtoSchema.kubernetes.messages[ProtoSchema.objectMeta]?.fields ?? [:]
    return WireFields.isMessage(bytes) { known[$0.number]?.accepts($0.value) ?? true }
      && WireFields(bytes).content(1).map(UntypedContent.isText) == true
  }
}
