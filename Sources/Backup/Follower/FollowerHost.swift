package import Logging
package import MartletBackupFormat
package import MartletBase
package import MartletReplica

/// The member that a `BackupFollower` feeds: a server's, or the simulator's. The methods may block.
package protocol FollowerHost: Sendable {
  var logger: Logger { get }
  var clusterID: ClusterID { get }
  /// The applied index after the replica's last turn.
  var applied: LogIndex { get }

  /// Nil if the replica has stopped.
  func call<Response>(_ call: ReplicaCall<Response>) -> Response?
  /// Returns when the store's file has everything that was applied before the call.
  func flush() throws

  /// Has `load` fill an empty store beside the member's, makes that durable, and passes it to `admit` and then to `install`.
  /// Removes the store if a step throws.
  func replaceStore(
    load: (any ReplayStorage) throws -> LoadedBase,
    admit: (LoadedBase) throws -> Void,
    install: (ReceivedSnapshot) throws -> Void
  ) throws

  /// Whether the key index of a base snapshot may grow further beside the member's own.
  var allowsSecondIndex: Bool { get }

  /// Whether an encrypted base snapshot was ever installed. This survives a restart.
  var requiresEncryption: Bool { get }
  func requireEncryption() throws
  /// The index of the last base snapshot that was installed; 0 if it is unknown. This survives a restart.
  var baseIndex: LogIndex { get }
  func noteBase(at index: LogIndex) throws
}
