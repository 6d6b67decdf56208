import FoundationEssentials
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
    var users: [JSONValue] = []
    var roleNames = Set((try? await auth.roles()) ?? [])
    for name in names {
      let roles = try await auth.roles(of: name)
      roleNames.formUnion(roles)
      users.append(
        .object([("name", .string(name)), ("roles", .array(roles.map { .string($0) }))])
      )
    }
    var roles: [JSONValue] = []
    for name in roleNames.sorted() {
      roles.append(json(try await role(name, store.connection)))
    }
    return .object([
      ("isEnabled", .bool(isEnabled)), ("isWhole", .bool(names != [store.user] || !isEnabled)),
      ("users", .array(users)), ("roles", .array(roles)),
    ])
  }

  private static func roles(of user: String, _ connection: Connection) async throws -> [Role] {
    var roles: [Role] = []
    for name in try await connection.client.auth.roles(of: user) {
      roles.append(try await role(name, connection))
    }
    return roles
  }

  private static func role(_ name: String, _ connection: Connection) async throws -> Role {
    do throws(ClientError) {
      return Role(name: name, permissions: try await connection.role(name).perm)
    } catch {
      guard error.code == .roleNotFound, name == Role.all else { throw error }
      // Users can have the root role even if it was never created.
      return Role(name: name, permissions: [])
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
