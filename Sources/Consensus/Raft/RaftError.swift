/// Why a message was refused. The node's state is as if the message had not come, except that the node
/// may have entered the message's higher term.
package enum RaftError: Error, Hashable {
  /// The message is for another member, or from nobody, or from this member itself.
  case misdirected
  /// A number is above `RaftMessage.numberMax`.
  case outOfRange
  /// Entries have gaps, falling terms, or terms above the message's; or a field is missing; or the message
  /// is one that only replicas exchange.
  case malformed
  /// Two members claim to lead the same term.
  case secondLeader
  /// The message contradicts entries that are committed here. `RaftNode.divergence` is set if the sender has committed
  /// its entries too.
  case conflictsWithCommitted
  /// The message treats entries as matching or committed that this log does not have. After such a heartbeat,
  /// `RaftNode.hasLostEntries` is set.
  case beyondLog
}

/// Why a proposal was refused. It was not added to any log.
package enum ProposeError: Error, Hashable {
  case notLeader
  /// Too many uncommitted bytes wait already. Try again when some are committed.
  case dropped
  /// The leader is handing over, stopping, or was removed. Try again when there is a new one.
  case transferring
  /// An earlier change of the membership is not applied yet.
  case configurationPending
  /// The change cannot be made from the present membership.
  case configurationInvalid
}

/// Why a configuration cannot be used.
package enum RaftConfigurationError: Error, Hashable {
  /// `id` is `.none`.
  case noID
  /// `heartbeatTimeoutTicks` is below 1 or above `ticksMax`.
  case heartbeatTimeout
  /// `electionTimeoutTicks` is not above `heartbeatTimeoutTicks`, or is above `ticksMax`.
  case electionTimeout
  /// The named limit is below 1.
  case limit(String)
}

/// Why a node cannot start from the state it was given.
package enum RestoreError: Error, Hashable {
  case configuration(RaftConfigurationError)
  /// The membership lists somebody twice, or is not in order.
  case membership
  /// The entries have gaps or falling terms, or terms above the hard state's.
  case entries
  /// The committed index is after the last entry.
  case commit
  /// The applied index is before the first entry or after the last.
  case applied
}
