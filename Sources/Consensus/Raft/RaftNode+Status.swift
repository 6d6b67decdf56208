package import MartletBase

extension RaftNode {
  /// The last entry known to be committed.
  package var commit: LogIndex { log.committed }

  /// The last entry reported as applied.
  package var applied: LogIndex { log.applied }

  /// The last entry that is durable here.
  package var durable: LogIndex { log.durable }

  /// The first entry that is in memory, and the last of the log.
  package var firstIndex: LogIndex { log.firstIndex }
  package var lastIndex: LogIndex { log.lastIndex }
  package var lastTerm: Term { log.lastTerm }
  package var lastPosition: LogPosition { LogPosition(term: log.lastTerm, index: log.lastIndex) }

  /// The membership in force.
  package var confState: ConfState { peers.confState }

  /// Whether a leader has a change of the membership under way, so that no other can begin.
  package var isConfigurationPending: Bool { pendingConfiguration > log.applied }

  /// Whether this member is a learner: it gets entries, but does not count in elections and commits.
  package var isLearner: Bool {
    peers.position(of: id).map { peers.progress[$0].isLearner } ?? false
  }

  /// What a leader knows of all members, itself included, in the order of their IDs; empty at others.
  package var progress: [Progress] { role == .leader ? peers.progress : [] }

  /// The term of an entry; nil when it is not in memory.
  package func term(at index: LogIndex) -> Term? { log.term(at: index) }

  /// The memory that the payloads of the entries take: for tests and tools.
  package var payloadBytes: Int { log.payloadBytes }

  /// The entries that are in memory: for tests and tools.
  package var entries: [Entry] {
    log.slice(after: log.offset, through: log.lastIndex, bytesMax: .max)
  }
}
