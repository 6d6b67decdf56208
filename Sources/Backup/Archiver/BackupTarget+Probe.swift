package import MartletInternalProto
import MartletObjectStore
package import MartletProto
import MartletReplica

extension BackupTarget {
  private struct ProbeFailure: Error, CustomStringConvertible {
    let description = "the target has returned other bytes than were written"
  }

  /// Writes, reads, lists and deletes a small object beside the histories, to prove that this member could upload. Blocks.
  /// `record` is the cluster's.
  package func probe(after record: Martletpb.BackupRecord?) throws {
    if keys.current.isEmpty, record?.requiresKey(at: store.url) == true { throw MissingBackupKey() }
    let name = "check-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
    let content = [UInt8](name.utf8)
    try store.create(name, text: name)
    // A target that forbids deletions is still a backup.
    defer { try? store.delete([name]) }
    var found: [UInt8] = []
    try store.read(name) { piece in
      guard found.count + piece.count <= content.count else { throw ProbeFailure() }
      found += piece
    }
    guard found == content else { throw ProbeFailure() }
    _ = try store.folders()
  }
}
