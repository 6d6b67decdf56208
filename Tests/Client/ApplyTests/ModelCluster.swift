import MartletAuth
import MartletProto

@testable import MartletApply

/// A cluster in memory, with the server's own users and roles. It throws where a server would refuse a step.
struct ModelCluster {
  struct Refusal: Error {
    let step: Step
  }

  enum Right: Hashable {
    case administers(Name)
    case reads(Name, [UInt8])
    case writes(Name, [UInt8])
  }

  /// Whether permissions change as in etcd, which can give a role duplicates.
  let isEtcd: Bool
  var auth = AuthState()
  var limits: [LimitSubject: LimitValues] = [:]
  var settings: [String: String] = [:]

  var observation: Observation {
    var observation = Observation(isMartlet: !isEtcd)
    for role in auth.roles {
      let permissions = role.permissions.map(Authpb.Permission.init)
      observation.add(
        role: Name(bytes: role.name),
        permissions.map { (KeySpan(key: $0.key, end: $0.rangeEnd), Access($0.permType)) }
      )
    }
    for user in auth.users {
      observation.state.users[Name(bytes: user.name)] = Set(user.roles.map(Name.init(bytes:)))
    }
    observation.state.limits = limits
    observation.state.settings = settings
    return observation
  }

  /// The password of every user of a file is its name.
  func verdicts(for file: ClusterFile) -> [Name: PasswordVerdict] {
    var verdicts: [Name: PasswordVerdict] = [:]
    for (name, entry) in file.users ?? [:] where entry.password != nil {
      guard let user = auth.user(name.bytes) else { continue }
      verdicts[name] =
        user.hasNoPassword ? .impossible : user.passwordHash == name.bytes ? .same : .different
    }
    return verdicts
  }

  func review(_ file: ClusterFile, prunes: Bool, caller: Name? = .root) throws -> Review {
    try Review(file, observation, passwords: verdicts(for: file), prunes: prunes, caller: caller)
  }

  mutating func apply(_ text: String, prunes: Bool = true, caller: Name? = .root) throws {
    let file = try ClusterFile(parsing: text)
    for step in try review(file, prunes: prunes, caller: caller).plan.steps { try take(step) }
  }

  mutating func take(_ step: Step) throws {
    switch step {
    case .addRole(let role): try auth.addRole(role.bytes)
    case .deleteRole(let role): try auth.deleteRole(role.bytes)
    case .permission(let role, let span, _, let new): try set(span, to: new, role: role.bytes)
    case .addUser(let user, let hasPassword):
      try auth.addUser(user.bytes, passwordHash: user.bytes, hasNoPassword: !hasPassword)
    case .deleteUser(let user): try auth.deleteUser(user.bytes)
    case .setPassword(let user): try auth.changePassword(user.bytes, passwordHash: user.bytes)
    case .grantRole(let role, let user): try auth.grantRole(role.bytes, to: user.bytes)
    case .revokeRole(let role, let user):
      // The role may have been deleted in the same stage.
      guard auth.role(role.bytes) != nil || role == .root else { return }
      try auth.revokeRole(role.bytes, from: user.bytes)
    case .limit(let subject, _, let new):
      let name: AuthName = subject.name.bytes
      let exists: Bool = subject.kind == .user ? auth.user(name) != nil : auth.role(name) != nil
      guard subject.kind == .prefix || exists || limits[subject] != nil else {
        throw Refusal(step: step)
      }
      limits[subject] = new.isEmpty ? nil : new
    case .setting(let name, _, let new): settings[name] = new
    }
  }

  mutating func set(_ span: KeySpan, to access: Access, role: AuthName) throws {
    guard !access.isEmpty else {
      return isEtcd
        ? try auth.revokeAsEtcd(key: span.key, rangeEnd: span.end, from: role)
        : try auth.revoke(key: span.key, rangeEnd: span.end, from: role)
    }
    let permission = try Permission(.init(permType: access.kind, key: span.key, rangeEnd: span.end))
    try isEtcd ? auth.grantAsEtcd(permission, to: role) : auth.grant(permission, to: role)
  }

  /// What the server permits to each user.
  func rights(to keys: [[UInt8]]) throws -> Set<Right> {
    var checker = AccessChecker(auth)
    var rights: Set<Right> = []
    for user in auth.users {
      let access: UserAccess = try checker.access(ofUser: user.name)
      let name = Name(bytes: user.name)
      if access.isRoot { rights.insert(.administers(name)) }
      for key in keys {
        key.withUnsafeBytes { bytes in
          if access.permitsReading(bytes) { rights.insert(.reads(name, key)) }
          if access.permitsWriting(bytes) { rights.insert(.writes(name, key)) }
        }
      }
    }
    return rights
  }
}
