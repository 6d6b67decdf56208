import Logging

extension MemberContext {
  /// Logs a warning, in the background, unless a quorum confirms that this member is up to date. The snapshot is
  /// sent either way, because it may be all that is left of a cluster.
  func warnIfSnapshotIsStale() {
    Task {
      guard let reason = await Check.linearizableRead.failure(of: self), !self.isStopping else {
        return
      }
      self.logger.warning(
        "a snapshot for a client may be stale: no quorum confirms that this member is up to date",
        metadata: ["cause": "\(reason)"]
      )
    }
  }
}
