import MartletAuth
import MartletBase
import MartletProto
import MartletReplica

/// Converts the names of users and roles in etcd's messages, which need not be UTF-8; see `AuthState.importedName`.
enum EtcdNames {
  /// The fields of `authpb.User` and `authpb.Role` that have names.
  static let userFields: Set<Int> = [1, 3]
  static let roleFields: Set<Int> = [1]

  /// The fields that have names in a request that changes users or roles.
  static func fields(of operation: ReplicatedOperation) -> Set<Int> {
    operation == .authUserGrantRole || operation == .authUserRevokeRole ? [1, 2] : [1]
  }

  /// Returns the message with the names in `fields` converted. All other bytes stay as they are.
  static func converting(
    _ fields: Set<Int>,
    in message: UnsafeRawBufferPointer
  ) throws(DecodeError) -> [UInt8] {
    var writer = ByteWriter()
    var scanner = WireScanner(message)
    while let field = try scanner.next() {
      if fields.contains(field.number), case .content(let name) = field.value {
        let imported: AuthName = AuthState.importedName(AuthName(name))
        imported.withUnsafeBytes { writer.append(field: field.number, content: $0) }
      } else {
        writer.append(UnsafeRawBufferPointer(rebasing: message[field.range]))
      }
    }
    return [UInt8](writer.bytes)
  }
}
