package import MartletBase
import MartletInternalProto
import MartletProto
package import MartletRaft

/// The entry kinds of raftpb.EntryType that this build writes.
package enum EntryKind {
  package static let normal: UInt8 = 0
  package static let configuration: UInt8 = 2
}

extension Payload {
  /// The payload as the log and backups store it.
  @inline(__always)
  package var stored: (kind: UInt8, data: SharedBytes) {
    switch self {
    case .empty: (EntryKind.normal, SharedBytes())
    case .normal(let data): (EntryKind.normal, data)
    case .configuration(let change):
      (EntryKind.configuration, SharedBytes(Raftpb.ConfChangeV2(change).encoded()))
    }
  }

  /// Reverses `stored`. Returns nil for an unknown kind, and for a change that cannot be decoded.
  package init?(kind: UInt8, data: SharedBytes) {
    switch kind {
    case EntryKind.normal:
      self = data.isEmpty ? .empty : .normal(data)
    case EntryKind.configuration:
      let message = data.withUnsafeBytes { try? Raftpb.ConfChangeV2(decoding: $0) }
      guard let change = message.flatMap(ConfChange.init) else { return nil }
      self = .configuration(change)
    default:
      return nil
    }
  }
}
