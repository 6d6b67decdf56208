// Kubernetes' types, numbered as in k8s.io/apimachinery/pkg/apis/meta/v1/generated.proto.
extension ProtoSchema {
  static let metaPackage = ".k8s.io.apimachinery.pkg.apis.meta.v1."
  static let objectMeta = metaPackage + "ObjectMeta"

  /// The messages that Kubernetes writes as a single scalar in JSON and YAML.
  enum ScalarForm {
    case time, intOrString
    /// The text in field 1.
    case wrappedText
  }

  static let scalarForms: [String: ScalarForm] = [
    metaPackage + "Time": .time, metaPackage + "MicroTime": .time,
    metaPackage + "FieldsV1": .wrappedText,
    ".k8s.io.apimachinery.pkg.api.resource.Quantity": .wrappedText,
    ".k8s.io.apimachinery.pkg.runtime.RawExtension": .wrappedText,
    ".k8s.io.apimachinery.pkg.util.intstr.IntOrString": .intOrString,
  ]

  /// The metadata that all objects have.
  static let kubernetes: ProtoSchema = {
    func text(_ name: String) -> Field { Field(name: name, type: .string) }
    func message(_ name: String, _ type: String, isRepeated: Bool = false) -> Field {
      Field(name: name, type: .message, typeName: metaPackage + type, isRepeated: isRepeated)
    }
    let metadata: [Int: Field] = [
      1: text("name"), 2: text("generateName"), 3: text("namespace"), 4: text("selfLink"),
      5: text("uid"), 6: text("resourceVersion"), 7: Field(name: "generation", type: .int64),
      8: message("creationTimestamp", "Time"), 9: message("deletionTimestamp", "Time"),
      10: Field(name: "deletionGracePeriodSeconds", type: .int64),
      11: message("labels", "TextEntry", isRepeated: true),
      12: message("annotations", "TextEntry", isRepeated: true),
      13: message("ownerReferences", "OwnerReference", isRepeated: true),
      14: Field(name: "finalizers", type: .string, isRepeated: true), 15: text("clusterName"),
      17: message("managedFields", "ManagedFieldsEntry", isRepeated: true),
    ]
    let owner: [Int: Field] = [
      1: text("kind"), 3: text("name"), 4: text("uid"), 5: text("apiVersion"),
      6: Field(name: "controller", type: .bool), 7: Field(name: "blockOwnerDeletion", type: .bool),
    ]
    let managedFields: [Int: Field] = [
      1: text("manager"), 2: text("operation"), 3: text("apiVersion"), 4: message("time", "Time"),
      6: text("fieldsType"), 7: message("fieldsV1", "FieldsV1"), 8: text("subresource"),
    ]
    let entry = MessageType(fields: [1: text("key"), 2: text("value")], isMapEntry: true)
    return ProtoSchema(messages: [
      objectMeta: MessageType(fields: metadata),
      metaPackage + "OwnerReference": MessageType(fields: owner),
      metaPackage + "ManagedFieldsEntry": MessageType(fields: managedFields),
      metaPackage + "TextEntry": entry,
    ])
  }()

  /// The message of a kind. Its package ends with the first label of the API group and the version:
  /// `rbac.authorization.k8s.io/v1` is in `k8s.io.api.rbac.v1`. Further labels of the group decide between several.
  func message(apiVersion: String, kind: String) -> MessageType? {
    let parts = apiVersion.split(separator: "/")
    guard let version = parts.last else { return nil }
    let labels = parts.count > 1 ? parts[0].split(separator: ".") : ["core"]
    guard let group = labels.first else { return nil }
    func score(_ package: String) -> Int {
      Set(package.split(separator: ".")).intersection(labels).count
    }
    let best = packages[kind]?.filter { $0.hasSuffix("\(group).\(version)") }
      .max { score($0) < score($1) }
    return best.flatMap { messages["\($0).\(kind)"] }
  }
}
