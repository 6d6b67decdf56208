package import MartletJSON
import MartletProto

extension ClusterFile {
  /// The JSON Schema of a file, for editors. `settings` are the names of the settings.
  package static func schema(settings: [String]) -> JSONValue {
    let permissions: JSONValue = list(
      "The keys that the role's users may read or write",
      permission
    )
    let role: JSONValue = record([("permissions", permissions)])
    let value: JSONValue = ["type": .strings(["string", "number", "boolean"])]
    return [
      "$schema": .string("http://json-schema.org/draft-07/schema#"),
      "title": .string("Users, roles, limits and settings for martletctl apply"),
      "type": .string("object"), "minProperties": .integer(1), "additionalProperties": .bool(false),
      "properties": [
        "roles": mapping("The roles, by name", role),
        "users": mapping("The users, by name", user),
        "limits": [
          "description": .string("The limits of prefixes, roles and users"),
          "type": .string("array"), "maxItems": .integer(LimitSubject.countMax),
          "items": ["oneOf": .array(LimitSubject.Kind.allCases.map(limit))],
        ],
        "settings": [
          "description": .string("The values for `martletctl setting set`"),
          "type": .string("object"), "additionalProperties": .bool(false),
          "properties": .object(settings.map { ($0, value) }),
        ],
      ],
    ]
  }

  private static var permission: JSONValue {
    let starts: [JSONValue] = ["prefix", "key", "from"].map { ["required": .strings([$0])] }
    return record(
      [
        ("prefix", text("All keys with this prefix; all keys if it is empty")),
        ("key", text("One key")),
        ("from", text("The first key of a range")),
        ("to", text("The first key after the range; without it, the range has no end")),
        ("access", ["enum": .strings(Access.kinds.map(\.description))]),
      ],
      required: ["access"],
      [("oneOf", .array(starts)), ("dependencies", ["to": .strings(["from"])])]
    )
  }

  private static var user: JSONValue {
    record(
      [
        ("roles", list("The user's roles", text("The name of a role"))),
        ("password-file", text("A file with the password, relative to this file")),
        ("password-env", text("An environment variable with the password")),
      ],
      [("dependencies", ["password-file": ["not": ["required": .strings(["password-env"])]]])]
    )
  }

  private static func limit(_ kind: LimitSubject.Kind) -> JSONValue {
    let values: [JSONValue.Field] = kind.resources.map { resource in
      let schema: JSONValue = [
        "description": .string("\(resource.meaning); 0 is unlimited"),
        "type": .strings(resource.isSize ? ["integer", "string"] : ["integer"]),
        "minimum": .integer(0),
        "pattern": resource.isSize
          ? .string("^[0-9_]+(\\.[0-9]+)? *([KMGTPkmgtp][Ii]?)?[Bb]?$") : nil,
      ]
      return (resource.rawValue, schema)
    }
    let name: String = kind.rawValue
    return record([(name, text("The \(name) to limit"))] + values, required: [name])
  }

  /// A mapping with these fields. It may be left empty unless some are required.
  private static func record(
    _ fields: [JSONValue.Field],
    required: [String] = [],
    _ constraints: [JSONValue.Field] = []
  ) -> JSONValue {
    let presence: [JSONValue.Field] =
      required.isEmpty
      ? [("type", .strings(["object", "null"]))]
      : [("type", .string("object")), ("required", .strings(required))]
    return .object(
      presence + [("additionalProperties", .bool(false)), ("properties", .object(fields))]
        + constraints
    )
  }

  private static func mapping(_ description: String, _ value: JSONValue) -> JSONValue {
    ["description": .string(description), "type": .string("object"), "additionalProperties": value]
  }

  private static func list(_ description: String, _ item: JSONValue) -> JSONValue {
    ["description": .string(description), "type": .strings(["array", "null"]), "items": item]
  }

  private static func text(_ description: String) -> JSONValue {
    ["description": .string(description), "type": .strings(["string", "number"])]
  }
}
