import MartletInternalProto
import MartletProto

extension Martletpb.CredentialTable {
  /// The table for a release without feature level 9, in which a record revokes only its own serial number.
  ///
  /// The other certificates of a revoked family have no records, and their serial numbers are unknown. A revocation of their user
  /// covers them, because it applies to all unrecorded certificates that were issued up to its time. Recorded ones stay valid.
  var atLevel8: Self {
    var table: Self = self
    var positions: [String: Int] = [:]
    for (index, revocation) in users.enumerated() { positions[revocation.user] = index }
    for family in certificates
    where family.revoked != 0 && CertificateSerial(family.serial).isRenewable {
      let index: Int = positions[family.user] ?? table.users.count
      if positions.updateValue(index, forKey: family.user) == nil {
        table.users.append(.init(user: family.user, revoker: family.revoker))
      }
      table.users[index].time = max(table.users[index].time, family.issued)
      table.users[index].generation = max(table.users[index].generation, family.generation)
    }
    return table
  }
}
