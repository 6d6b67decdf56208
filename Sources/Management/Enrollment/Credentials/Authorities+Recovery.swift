import MartletCrypto
import MartletInternalProto
import MartletProto
import MartletReplica
import MartletTLS

// The copy of the authorities' private keys that backups and snapshots contain, encrypted for the recovery key.
extension Authorities {
  /// Empty without a recovery key.
  static func sealed(_ keys: Keys, for recovery: Martletpb.RecoveryKey?) throws(TLSError) -> [UInt8]
  {
    guard let recovery else { return [] }
    guard
      let sealed = SealedBox.seal(keys.message.encoded(), for: recovery.publicKey, label: keys.name)
    else { throw .failed("the public part of the recovery key is invalid") }
    return sealed
  }

  /// `state` with another recovery key, or none. Generations whose keys this member lacks get no copy.
  func resealing(
    _ state: Martletpb.AuthorityState,
    for recovery: Martletpb.RecoveryKey?
  ) throws(TLSError) -> Martletpb.AuthorityState {
    var next = state
    next.recoveryKey = recovery
    for (index, generation) in state.generations.enumerated() {
      next.generations[index].sealedKeys = []
      guard let keys = keys.first(where: { $0.name == generation.name }) else { continue }
      next.generations[index].sealedKeys = try Self.sealed(keys, for: recovery)
    }
    return next
  }

  /// Adds the missing keys that the private `recoveryKey` decrypts.
  mutating func unseal(with recoveryKey: [UInt8]) {
    let missing = state.generations.filter { keys(of: $0.number) == nil }
    complete(
      with: missing.compactMap { generation in
        SealedBox.open(generation.sealedKeys, with: recoveryKey, label: generation.name)
          .flatMap { try? Keys(Martletpb.AuthorityKeys(decoding: $0)) }
      }
    )
  }

  /// The authorities of `table` instead of provisional or earlier ones, with the keys that `recoveryKey` decrypts.
  func recovering(_ table: Martletpb.CredentialTable, with recoveryKey: [UInt8]) -> Authorities {
    var recovered = self
    if let recorded = table.authorities {
      if state.epoch == 0 { recovered.adopt(recorded) } else { recovered.follow(recorded) }
    }
    recovered.unseal(with: recoveryKey)
    return recovered
  }

  var isRecovered: Bool { state.epoch > 0 && !lacksKeys }

  /// Why `unseal` has left keys missing.
  var unsealingFailure: String {
    guard let recovery = state.recoveryKey else {
      return "the data contains no copy of the certificate authorities' keys, because "
        + "its cluster had no recovery key, or had discarded it (`martletctl authority recovery-key`)"
    }
    let time = WallClock.text(Int(recovery.time))
    return "--recovery-key-file does not have the recovery key that was set at \(time)"
  }
}
