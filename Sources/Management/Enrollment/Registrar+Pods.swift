import MartletCrypto
import MartletInternalProto
import MartletMember
import MartletMembership
package import MartletProto
import MartletRPC
import MartletReplica
import MartletTLS

// What an administrator does by hand on machines, and pods do by themselves. Every pod has an administrator's file.
extension Registrar {
  /// Revokes the certificates in the administrator's files of those `names` that no member has.
  package func revokeAdministrators(ofAbsent names: [String], except serial: String?) async throws {
    // In this order, because a member is listed before it records its certificate.
    let table: Martletpb.CredentialTable = log.table
    let absent = Set(names).subtracting(member.status.memberList.members.map(\.knownName))
    try await revokeAdministrators(in: table, of: absent, except: [serial])
  }

  /// Revokes the administrator's certificates of earlier members with this member's name. Returns false until this
  /// member has read its own file.
  package func revokePredecessors(except serial: String?) async throws -> Bool {
    let table: Martletpb.CredentialTable = log.table
    guard let own = renewer.administrator?.summary.serial else { return false }
    try await revokeAdministrators(
      in: table,
      of: [renewer.certificates.name],
      except: [own, serial]
    )
    return true
  }

  private func revokeAdministrators(
    in table: Martletpb.CredentialTable,
    of names: Set<String>,
    except serials: [String?]
  ) async throws {
    for record in table.certificates where record.user == "root" && record.revoked == 0 {
      let isSpared: Bool = serials.contains { $0.map(record.includes) == true }
      guard names.contains(record.issuer?.member ?? ""), !isSpared else { continue }
      _ = try await revoke(.init(serial: record.serial), by: ownActor)
    }
  }

  /// Sets the recovery key of a cluster that has none. A rotation may have discarded this key after a theft, so it does
  /// nothing after one.
  package func offerRecoveryKey(_ privateKey: () throws -> [UInt8]) async throws {
    guard let state = log.table.authorities, state.recoveryKey == nil, state.newest == 1 else {
      return
    }
    guard let key = SealedBox.publicKey(of: try privateKey()) else {
      throw SetupError("the recovery key is invalid")
    }
    _ = try await setRecoveryKey(.init(publicKey: key), by: ownActor)
  }

  /// Throws unless a member that is restored with `state` can keep those authorities.
  package static func check(recoveryKey: [UInt8], opens state: Martletpb.AuthorityState) throws {
    var authorities = Authorities(try Authorities.Keys())
    authorities.adopt(state)
    authorities.unseal(with: recoveryKey)
    guard authorities.lacksKeys else { return }
    throw SetupError("cannot keep the certificate authorities: \(authorities.unsealingFailure)")
  }
}
