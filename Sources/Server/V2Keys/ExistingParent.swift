import MartletProto

/// The deepest existing ancestor of a node. Nodes that are created below it expire with it.
struct ExistingParent: Sendable {
  /// 0 for none.
  var lease: Int64 = 0
  /// See `NodeRecord.leaseEnd`.
  var leaseEnd: Int64 = 0
  /// The conditions under which the path to the parent is unchanged since it was read.
  var compares: [Etcdserverpb.Compare] = []
}

extension StoreCalls {
  func existingParent(of place: NodeLocation) -> ExistingParent {
    var existingParent = ExistingParent()
    if let directory = place.lastDirectory {
      existingParent.lease = directory.lease
      existingParent.leaseEnd = directory.record.leaseEnd
      existingParent.compares.append(
        .isUnchanged(layout.directory(directory.path), since: directory.revision)
      )
    }
    if let first = place.missing.first.map({ NodePath($0) }) {
      existingParent.compares += [
        .isMissing(layout.directory(first)), .isMissing(layout.file(first)),
      ]
    }
    return existingParent
  }
}
