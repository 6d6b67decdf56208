import FoundationEssentials
import MartletBase
import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto

/// The page's calls about users, roles and what they permit.
enum UserMethods {
  static func all(_ store: ConsoleStore) -> [String: ConsoleMethod] {
    [
      "users": .call { (_: NoFields) in try await users(store) },
      "rights": .call { (_: NoFields) in ["isRoot": .bool(try await store.connection.isRoot())] },
      "folderAccess": .call { (request: FolderMethods.FolderRequest) in
        // Without a user's name, only an attempt can tell.
        guard !store.user.isEmpty, try await store.client.auth.status().isEnabled else {
          return ["canWrite": .bool(true)]
        }
        let roles = try await roles(of: store.user, store.connection)
        return ["canWrite": .bool(Role.permit(roles, .write, .prefix([UInt8](request.prefix))))]
      },
      "access": .call { (request: AccessRequest) in
        let key = [UInt8](request.key)
        let roles = try await roles(of: request.user, store.connection)
        let isEnabled = (try? await store.client.auth.status().isEnabled) ?? true
        return .object([
          ("isEnabled", .bool(isEnabled)),
          ("read", .array(roles.filter { $0.permits(.read, key) }.map { .string($0.name) })),
          ("write", .array(roles.filter { $0.permits(.write, key) }.map { .string($0.name) })),
        ])
      },
    ]
  }

  private struct AccessRequest: Decodable {
    var user: String
    var key: Data
  }

  private static func users(_ store: ConsoleStore) async throws -> JSONValue {
    let auth = store.client.auth
    let isEnabled = (try? await auth.status().isEnabled) ?? !store.user.isEmpty
    var names: [String]
    do throws(ClientError) {
      names = try await auth.users()
    } catch {
      guard error.code == .permissionDenied else { throw error }
      // Everybody may ask about themselves.
      names = store.user.isEmpty ? [] : [store.user]
    }
    names.sort()
    let listed: [String] = (try? await auth.roles()) ?? []
    let granted: [[String]] = try await Concurrency.map(names) { try await auth.roles(of: $0) }
    let users: [JSONValue] = zip(names, granted).map { name, roles in
      .object([("name", .string(name)), ("roles", .array(roles.map { .string($0) }))])
    }
    let roleNames: [String] = Set(listed + granted.joined()).sorted()
    let roles: [JSONValue] = try await roles(named: roleNames, store.connection).map(json)
    return .object([
      ("isEnabled", .bool(isEnabled)), ("isWhole", .bool(names != [store.user] || !isEnabled)),
      ("users", .array(users)), ("roles", .array(roles)),
    ])
  }

  private static func roles(of user: String, _ connection: Connection) async throws -> [Role] {
    try await roles(named: try await connection.client.auth.roles(of: user), connection)
  }

  private static func roles(named names: [String], _ connection: Connection) async throws -> [Role]
  {
    try zip(names, try await connection.roles(names)).map { name, result in
      // Users can have the root role even if it was never created.
      if case .failure(let error) = result, error.code == .roleNotFound, name == Role.all {
        return Role(name: name, permissions: [])
      }
      return Role(name: name, permissions: try result.get().perm)
    }
  }

  private static func json(_ role: Role) -> JSONValue {
    .object([
      ("name", .string(role.name)),
      (
        "permissions",
        .array(
          role.permissions.map { permission in
            .object([
              ("canRead", .bool(permission.permType != .write)),
              ("canWrite", .bool(permission.permType != .read)),
              ("key", .bytes(permission.key)), ("end", .bytes(permission.rangeEnd)),
            ])
          }
        )
      ),
    ])
  }
}

/// A role, as far as it says who may read and write which keys.
struct Role {
  let name: String
  let permissions: [Authpb.Permission]

  /// This role has all permissions.
  static let all = "root"

  /// Whether the roles together permit the access to every key of the range.
  static func permit(
    _ roles: [Role],
    _ access: Authpb.Permission.Kind,
    _ range: Etcdserverpb.RangeRequest
  ) -> Bool {
    roles.contains { $0.name == all }
      || PermittedKeys(roles.flatMap(\.permissions), for: access).cover(range)
  }

  func permits(_ access: Authpb.Permission.Kind, _ key: [UInt8]) -> Bool {
    Self.permit([self], access, .init(key: key))
  }
}
