import MartletLog
import MartletMVCC
import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletStorage

/// Evidence that a member's data is wrong or incomplete.
package struct Damage: Error, Equatable, Sendable, CustomStringConvertible {
  /// Raw values are the labels of `martlet_repairs_total`.
  package enum Cause: String, CaseIterable, Sendable {
    case store = "store"
    case log = "log"
    /// `member/IDENTITY`, which is rewritten without replacing the data.
    case identity = "identity"
    /// The file with the data key.
    case dataKey = "data_key"
    /// The log is readable, but lacks entries that the member once had.
    case lostEntries = "lost_entries"
    /// The data differs from that of a majority.
    case hash = "hash"
  }

  package var cause: Cause
  package var description: String
  /// Whether the store and the log are only known not to match, which a wrong `--wal-dir` would also explain.
  package var isMismatch = false

  package init(_ cause: Cause, _ description: String) {
    self.cause = cause
    self.description = description
  }

  /// Classifies an error from reading a member's files. Nil if it is no evidence of damage, as with a wrong key, a newer
  /// format, or a log of another member.
  package init?(_ error: any Error) {
    switch error {
    case let damage as Damage: self = damage
    case let error as StorageError where error.isDamage: self.init(.store, "\(error)")
    case let error as LogError where error.isDamage: self.init(.log, "\(error)")
    case DataDirectoryError.identityDamaged, DataDirectoryError.identityMissing:
      self.init(.identity, "\(error)")
    case let error as DataDirectoryError where error.isDamage: self.init(.dataKey, "\(error)")
    // A record may have been damaged before it got its checksum.
    case StoreError.corrupt, MemberTableDecodeError.damaged, is DecodeError:
      self.init(.store, "a record of the store cannot be decoded: \(error)")
    default: return nil
    }
  }
}
