// The messages of this target's errors.

extension RaftError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .misdirected: "the message has the wrong sender or recipient"
    case .outOfRange: "a term or index in the message is out of range"
    case .malformed: "the message is malformed"
    case .secondLeader: "two members claim to be the leader of the same term"
    case .conflictsWithCommitted: "the message contradicts committed entries"
    case .beyondLog: "the message refers to entries beyond the end of the log"
    }
  }
}

extension ProposeError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .notLeader: "this member is not the leader"
    case .dropped: "too many entries are waiting to be committed"
    case .transferring: "a leadership transfer is in progress"
    case .configurationPending: "an earlier membership change has not been applied yet"
    case .configurationInvalid: "the change is not valid for the current membership"
    }
  }
}

extension RaftConfigurationError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .noID: "the member has no ID"
    case .heartbeatTimeout: "the heartbeat interval is out of range"
    case .electionTimeout:
      "the election timeout is out of range or not above the heartbeat interval"
    case .limit(let name): "the limit \(name) must be at least 1"
    }
  }
}

extension RestoreError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .configuration(let error): "the Raft configuration is invalid: \(error)"
    case .membership: "the stored membership has duplicates or is out of order"
    case .entries: "the entries of the log have gaps or inconsistent terms"
    case .commit: "the commit index is beyond the end of the log"
    case .applied: "the applied index is outside the log"
    }
  }
}
