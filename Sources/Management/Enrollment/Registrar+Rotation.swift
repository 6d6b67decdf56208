import Logging
import MartletBase
import MartletInternalProto
import MartletMember
import MartletMembership
package import MartletProto
package import MartletRPC
import MartletReplica
import MartletTLS

// The calls that change the authorities; `AuthorityRotation.swift` has the rules. The member must have caught up with a
// quorum.
extension Registrar {
  /// Throws unless the table has this member's authorities.
  package func requireAuthorities() async throws(RPCStatus) {
    _ = try await recordedAuthorities()
  }

  package func rotate(
    _ request: Martletpb.RotateAuthoritiesRequest,
    by actor: Martletpb.Actor
  ) async throws(RPCStatus) -> Martletpb.RotateAuthoritiesResponse {
    try refuseDuringAdoption("rotate the authorities")
    var authorities = try await recordedAuthorities()
    let state = authorities.state
    try checkMayRotate(state, isUrgent: request.isUrgent)
    // A thief may know the recovery key, or have set it.
    let recovery =
      recoveryKey(request.recoveryPublicKey, actor) ?? (request.isUrgent ? nil : state.recoveryKey)
    let keys: Authorities.Keys
    var next: Martletpb.AuthorityState
    do throws(TLSError) {
      keys = try Authorities.Keys()
      var generation = keys.generation(number: state.newest + 1)
      generation.created = Self.now
      generation.creator = actor
      authorities.keys.append(keys)
      next = state.adding(generation, isUrgent: request.isUrgent)
      next = try authorities.resealing(next, for: recovery)
    } catch {
      throw .invalidArgument("\(error)")
    }
    var change = Martletpb.CredentialChange(replacing: state, with: next)
    change.actor = actor
    var response = Martletpb.RotateAuthoritiesResponse(generation: next.newest)
    if !request.publicKey.isEmpty {
      let user = log.table.record(of: actor.serial)?.user ?? actor.user
      let issued = try issue(
        for: user,
        publicKey: request.publicKey,
        by: actor,
        with: keys,
        of: next
      )
      response.certificate = issued.certificate
      change.certificates = [issued.record]
    }
    // The keys must survive a crash before the log depends on them.
    renewer.update { $0.authorities.keys.append(keys) }
    guard await renewer.waitUntilSaved(atMost: log.patience) else {
      renewer.update { $0.authorities.keys.removeAll { $0.name == keys.name } }
      throw .unavailable("this member cannot save the new authorities; see its log")
    }
    try await log.commit(change)
    keeper.follow()
    member.logger.notice(
      "began a rotation of the certificate authorities",
      metadata: ["by": .string(actor.user), "generation": "\(next.newest)"]
    )
    response.header = member.memberHeader
    response.authority = renewer.authorities.trustedClients
    response.hasDiscardedRecoveryKey = state.recoveryKey != nil && recovery == nil
    return response
  }

  private func checkMayRotate(_ state: Martletpb.AuthorityState, isUrgent: Bool) throws(RPCStatus) {
    guard !isReadReplica else {
      throw .unavailable("a read replica cannot create authorities; use a voter")
    }
    if state.isUrgent, !isUrgent { throw CredentialLog.urgentRotation }
    let isAwaitingRetirement = state.oldest != state.active
    guard !isAwaitingRetirement || isUrgent,
      state.generations.count < Martletpb.AuthorityState.generationCountMax
    else {
      throw RPCStatus(
        .failedPrecondition,
        "the previous rotation is not complete. Run `martletctl authority retire` first"
      )
    }
  }

  private func recoveryKey(_ publicKey: [UInt8], _ actor: Martletpb.Actor) -> Martletpb.RecoveryKey?
  {
    publicKey.isEmpty ? nil : .init(publicKey: publicKey, time: Self.now, actor: actor)
  }

  package func retire(
    _ request: Martletpb.RetireAuthoritiesRequest,
    by actor: Martletpb.Actor
  ) async throws(RPCStatus) -> Martletpb.RetireAuthoritiesResponse {
    let begun = try await recordedAuthorities().state
    // The record of a renewed certificate has the generation of its latest successor.
    let presented: CertificateUse? = renewer.certificateUses.first {
      $0.certificate.serial == actor.serial
    }
    let own =
      presented.flatMap { begun.record(of: $0.certificate) } ?? log.table.record(of: actor.serial)
    guard !begun.isRotating || actor.serial.isEmpty || own?.generation == begun.newest else {
      throw RPCStatus(
        .failedPrecondition,
        "the certificate of this connection is from the old authority, so you would lose your access"
      )
    }
    _ = await member.status.wait(atMost: CredentialKeeper.urgentPatience) { [log, member] in
      log.table.allowsNextStep(member.status.memberList, leavesBehind: false)
    }
    let table = log.table
    let members = member.status.memberList
    let state = table.authorities ?? begun
    var response = Martletpb.RetireAuthoritiesResponse(header: member.memberHeader)
    response.authority = state.generations.last?.clientCertificate ?? ""
    // A repetition of the call finds nothing to retire.
    guard state.isRotating else { return response }
    let awaited = table.awaited(of: members).map {
      $0.knownName.isEmpty ? "\($0.id)" : $0.knownName
    }
    guard state.newest == begun.newest, state.active == state.newest,
      table.allowsNextStep(members, leavesBehind: request.force)
    else {
      throw RPCStatus(
        .failedPrecondition,
        "the new authorities are not in use at every member yet. Start or remove these members: "
          + awaited.joined(separator: ", ")
      )
    }
    var change = Martletpb.CredentialChange(replacing: state, with: state.retiring())
    change.actor = actor
    try await log.commit(change)
    member.logger.notice(
      "retired the old certificate authorities",
      metadata: ["by": .string(actor.user)]
    )
    // Afterwards the members present certificates of the new authority, which may be all that the caller trusts.
    _ = await member.status.wait(atMost: CredentialKeeper.urgentPatience) { [log, member] in
      let pending = log.table.awaited(of: member.status.memberList)
      return pending.allSatisfy { awaited.contains($0.knownName) }
    }
    response.excluded = awaited
    return response
  }

  package func setRecoveryKey(
    _ request: Martletpb.SetRecoveryKeyRequest,
    by actor: Martletpb.Actor
  ) async throws(RPCStatus) -> Martletpb.SetRecoveryKeyResponse {
    let authorities = try await recordedAuthorities()
    let state = authorities.state
    guard !state.isUrgent else { throw CredentialLog.urgentRotation }
    _ = try keys(of: state.newest, in: authorities)
    let next: Martletpb.AuthorityState
    do throws(TLSError) {
      next = try authorities.resealing(
        state.keeping { _ in true },
        for: recoveryKey(request.publicKey, actor)
      )
    } catch {
      throw .invalidArgument("\(error)")
    }
    var change = Martletpb.CredentialChange(replacing: state, with: next)
    change.actor = actor
    try await log.commit(change)
    member.logger.notice("changed the recovery key", metadata: ["by": .string(actor.user)])
    return .init(header: member.memberHeader)
  }
}
