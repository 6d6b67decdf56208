package import MartletRaft

// The inputs of a standby, which come from a backup instead of a leader. The following turns log and apply them.
extension ReplicaMachine {
  /// See `RaftNode.follow(committed:)`.
  package func follow(committed entries: [Entry]) throws(RaftError) {
    try raft.follow(committed: entries)
  }

  /// See `RaftNode.follow(snapshot:)`. When this throws, the caller must remove the snapshot's file.
  package func follow(_ snapshot: ReceivedSnapshot) throws(RaftError) {
    try raft.follow(snapshot: snapshot.mark)
    committed.add(snapshot)
  }
}
