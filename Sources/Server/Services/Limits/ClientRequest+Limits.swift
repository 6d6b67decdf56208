import MartletMVCC
import MartletRPCServer

// Which limits of a user apply to a request.
extension ClientRequest {
  /// Whether no rate rejects the request. The name in a login is not verified yet, and an administrator must always be able to
  /// change a limit. Clients send health checks by themselves, while they are idle.
  var isExemptFromLimits: Bool {
    switch kind {
    case .renewal, .login: true
    case .administrative, .read:
      method.nameBytes.starts(with: "Limits/".utf8)
        || method.nameBytes.elementsEqual("Health/Check".utf8)
    case .write, .delete, .watch: false
    }
  }

  var writes: Bool { kind == .write || kind == .delete }

  /// Whether the response can contain keys, values or a list of leases. A user who has read too much can still write, create
  /// watches, and ask for the cluster's status.
  var readsData: Bool {
    guard kind != .watch, kind != .administrative else { return false }
    return keyRanges.contains { $0.access == .read || $0.returnsPrevious }
      || (kind == .read && method.nameBytes.starts(with: "Lease/".utf8))
  }

  private var keyRanges: LazyMapSequence<Range<Int>, KeyRange> {
    (0..<rangeCount).lazy.map { self.range(at: $0) }
  }

  /// Whether the request deletes, and neither puts nor reads. One read is allowed, as in Kubernetes' guarded
  /// delete: that of the single key which the transaction would have deleted if its comparisons had held.
  var onlyDeletes: Bool {
    guard kind == .delete else { return false }
    let ranges = keyRanges
    guard let read = ranges.first(where: { $0.access == .read }) else { return true }
    return read.branch == .failure && read.end.isEmpty
      && ranges.count(where: { $0.access == .read }) == 1
      && ranges.contains {
        $0.access == .delete && $0.branch == .success && $0.end.isEmpty
          && compareKeys($0.key, read.key) == 0
      }
  }
}
