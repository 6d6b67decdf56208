package import MartletBase
package import MartletCrypto
package import MartletObjectStore
import MartletReplica

/// Reports the progress of one phase, in stored bytes. It is also called during waits, and may throw to cancel.
package typealias BackupProgress = (_ phase: String, _ doneBytes: Int, _ totalBytes: Int) throws ->
  Void

/// A backup that a tool reads.
package struct BackupSource: Sendable {
  package let location: BackupLocation
  package let store: any ObjectStore
  /// An object may be encrypted with any of these.
  package let keys: [SecretKey]
  package let memory: MemoryPlan
  /// Each download takes several MiB of memory.
  package var parallelReadsMax = ObjectPrefetcher.threadsMax

  /// `store` is the target of `location`.
  package init(
    _ location: BackupLocation,
    in store: any ObjectStore,
    keys: [SecretKey],
    memory: MemoryPlan
  ) {
    self.location = location
    self.store = store
    self.keys = keys
    self.memory = memory
  }

  /// The histories, the most recent last. Throws `RestoreFailure` if there is none, or the listing fails.
  package func catalogs() throws -> [BackupCatalog] {
    try listing { try location.catalogs(in: store) }
  }

  /// Converts the error of a listing into a `RestoreFailure`.
  func listing<Value>(_ body: () throws -> Value) throws -> Value {
    do {
      return try body()
    } catch let error as AmbiguousHistory {
      throw error
    } catch let error as ObjectStoreError where error.kind == .cancelled {
      throw error
    } catch {
      throw RestoreFailure(cause: "\(error)", concernsAccess: error is ObjectStoreError)
    }
  }

  /// The URL that selects this history.
  package func url(of catalog: BackupCatalog) -> String { "\(location.target)/\(catalog.history)" }
}

/// An object cannot be used. Other objects of the backup may still be intact.
struct ObjectFailure: Error, CustomStringConvertible {
  let object: BackupObject
  let cause: any Error

  /// Runs `body`, and attributes errors of the backup to `object`. Local errors and cancellations pass unchanged.
  static func attributing<Value>(
    to object: @autoclosure () -> BackupObject?,
    _ body: () throws -> Value
  ) throws -> Value {
    do {
      return try body()
    } catch {
      let isOfTarget = (error as? ObjectStoreError).map { $0.kind != .cancelled } ?? false
      guard isOfTarget || error is BackupError || error is ReplicaFailure, let object = object()
      else { throw error }
      throw ObjectFailure(object: object, cause: error)
    }
  }

  var isMissing: Bool { (cause as? ObjectStoreError)?.kind == .missing }

  /// Whether the target did not respond, even to retries.
  var isOutage: Bool { (cause as? ObjectStoreError)?.kind == .unavailable }

  /// The fingerprint of the key that the object needs and the reader lacks.
  var missingKey: UInt64? {
    switch cause as? BackupError {
    case .keyRequired(_, let fingerprint), .wrongKey(_, let fingerprint): fingerprint
    default: nil
    }
  }

  var description: String {
    if isMissing {
      return "the object \(object.name) was deleted while the backup was being read, as happens "
        + "when --backup-retention prunes it"
    }
    if missingKey != nil { return "\(cause) (specify its key with --backup-key-file)" }
    if cause is ReplicaFailure {
      return "the object \(object.name) has an entry that requires a newer release"
    }
    return "\(cause)"
  }
}
