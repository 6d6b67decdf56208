package import MartletJSON
import MartletProto

/// One change of a cluster, which is one request. Repeating it has no further effect.
package enum Step: Hashable, Sendable {
  case addRole(Name)
  case deleteRole(Name)
  /// Grants a permission, changes its access, or revokes it if `new` is empty.
  case permission(role: Name, KeySpan, old: Access, new: Access)
  case addUser(Name, hasPassword: Bool)
  case deleteUser(Name)
  case setPassword(user: Name)
  case grantRole(Name, user: Name)
  case revokeRole(Name, user: Name)
  /// Creates, changes or removes a limit.
  case limit(LimitSubject, old: LimitValues, new: LimitValues)
  /// Sets a setting, or unsets it if `new` is nil.
  case setting(String, old: String?, new: String?)

  package enum Action: String, CaseIterable, Sendable {
    case add, change, remove

    fileprivate init(hasOld: Bool, hasNew: Bool) {
      self = hasOld && hasNew ? .change : hasNew ? .add : .remove
    }
  }

  package var action: Action {
    switch self {
    case .addRole, .addUser, .grantRole: .add
    case .deleteRole, .deleteUser, .revokeRole: .remove
    case .setPassword: .change
    case .permission(_, _, let old, let new): Action(hasOld: !old.isEmpty, hasNew: !new.isEmpty)
    case .limit(_, let old, let new): Action(hasOld: !old.isEmpty, hasNew: !new.isEmpty)
    case .setting(_, let old, let new): Action(hasOld: old != nil, hasNew: new != nil)
    }
  }
}

extension Step: CustomStringConvertible {
  /// A line of the plan, such as `+ user alice: role shop`.
  package var description: String {
    "\(action == .add ? "+" : action == .change ? "~" : "-") \(text)"
  }

  private var text: String {
    switch self {
    case .addRole(let role), .deleteRole(let role):
      return "role \(role)"
    case .permission(let role, let span, let old, let new):
      let keys: String = span.fields.map { "\($0.name) \(Name(bytes: $0.value))" }
        .joined(separator: " ")
      return "role \(role): \(keys): \(Self.transition("\(old)", "\(new)"))"
    case .addUser(let user, let hasPassword):
      return "user \(user) (\(hasPassword ? "with a password" : "certificates only"))"
    case .deleteUser(let user):
      return "user \(user)"
    case .setPassword(let user):
      return "user \(user): password"
    case .grantRole(let role, let user), .revokeRole(let role, let user):
      return "user \(user): role \(role)"
    case .limit(let subject, let old, let new):
      let texts: [String] = [old, new].map { values in
        values.texts.map { "\($0.name) \($0.value)" }.joined(separator: ", ")
      }
      return "limit of \(subject): \(Self.transition(texts[0], texts[1]))"
    case .setting(let name, let old, let new):
      let texts: [String] = [old, new].map { value in
        value.map { "\(Name(ClusterState.text(ofSetting: name, $0)))" } ?? ""
      }
      return "setting \(Name(name)): \(Self.transition(texts[0], texts[1]))"
    }
  }

  private static func transition(_ old: String, _ new: String) -> String {
    [old, new].filter { !$0.isEmpty }.joined(separator: " -> ")
  }
}

extension Step {
  package var json: JSONValue {
    let (kind, subject) = jsonSubject
    let values: [JSONValue.Field] = zip(["old", "new"], jsonValues).compactMap { name, value in
      value.map { (name, $0) }
    }
    return .object(
      [("action", .string(action.rawValue)), ("kind", .string(kind))] + subject + values
    )
  }

  private var jsonSubject: (kind: String, fields: [JSONValue.Field]) {
    switch self {
    case .addRole(let role), .deleteRole(let role):
      ("role", [("role", .bytes(role.bytes))])
    case .permission(let role, let span, _, _):
      (
        "permission",
        [("role", .bytes(role.bytes))] + span.fields.map { ($0.name, .bytes($0.value)) }
      )
    case .addUser(let user, let hasPassword):
      ("user", [("user", .bytes(user.bytes)), ("has_password", .bool(hasPassword))])
    case .deleteUser(let user):
      ("user", [("user", .bytes(user.bytes))])
    case .setPassword(let user):
      ("password", [("user", .bytes(user.bytes))])
    case .grantRole(let role, let user), .revokeRole(let role, let user):
      ("grant", [("user", .bytes(user.bytes)), ("role", .bytes(role.bytes))])
    case .limit(let subject, _, _):
      ("limit", [(subject.kind.rawValue, .bytes(subject.name.bytes))])
    case .setting(let name, _, _):
      ("setting", [("setting", .string(name))])
    }
  }

  /// The old and the new value, for the steps that have values.
  private var jsonValues: [JSONValue?] {
    switch self {
    case .permission(_, _, let old, let new):
      [old, new].map { $0.isEmpty ? nil : .string($0.description) }
    case .limit(_, let old, let new):
      [old, new].map { $0.isEmpty ? nil : .object($0.ordered.map { ($0.rawValue, .integer($1)) }) }
    case .setting(_, let old, let new):
      [old, new].map { $0.map(JSONValue.string) }
    default:
      []
    }
  }
}
