import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto

extension ReplicatedTables {
  /// Describes a broken invariant; nil if there is none. They hold after each entry. The leases have their own check.
  package func findFault() -> String? {
    if let fault = auth.findFault() { return fault }
    if members.members.contains(where: { members.isRemoved($0.id) }) {
      return "a removed member is listed"
    }
    if mismatch != nil, !alarms.contains(AlarmTable.Alarm(.none, .corrupt)) {
      return "a mismatch is recorded without an alarm"
    }
    guard let authorities = credentials.authorities else { return nil }
    if authorities.generation(authorities.active) == nil {
      return "the active authority is not trusted"
    }
    guard let oldest = credentials.certificates.first else { return nil }
    return authorities.generation(oldest.generation) == nil
      ? "a certificate has outlasted its authority" : nil
  }
}
