import CoreMetrics
package import MartletBase
package import MartletMVCC
package import MartletReplica
package import MartletTelemetry
import Synchronization

/// Computes HashKV for comparisons between members, one at a time on a thread of the reader pool, so that it
/// never costs a member more than one long read of a client.
package final class StoreHasher: Sendable {
  let store: Store
  private let readers: ReaderPool
  private let metrics: MemberMetrics
  private let isBusy = Atomic<Bool>(false)

  package init(store: Store, readers: ReaderPool, metrics: MemberMetrics) {
    self.store = store
    self.readers = readers
    self.metrics = metrics
  }

  /// The hash of the history up to a revision. Reads the whole store. Throws the store's error,
  /// `.tooManyRequests` while another hash is computed or too many jobs wait, or `.serverStopped`.
  package func hash(at revision: Revision) async throws(RequestError) -> RevisionHash {
    guard readers.hasRoom, !isBusy.exchange(true, ordering: .acquiring) else {
      throw .tooManyRequests
    }
    defer { isBusy.store(false, ordering: .releasing) }
    let result = OneShot<Answer>()
    readers.submit { [store, metrics, job = Job(result)] reader in
      do throws(StoreError) {
        let hash = try MemberMetrics.measure(metrics.revisionHashes) { () throws(StoreError) in
          try store.hashKV(revision: revision, reader: reader)
        }
        job.result.give(.success(hash))
      } catch {
        job.result.give(.failure(RequestError(error)))
      }
    }
    return try await result.wait().get()
  }

  private typealias Answer = Result<RevisionHash, RequestError>

  /// Belongs to a job of the pool. When the pool stops and drops the job, the caller gets `.serverStopped`.
  private final class Job: Sendable {
    let result: OneShot<Answer>

    init(_ result: OneShot<Answer>) {
      self.result = result
    }

    deinit { result.give(.failure(.serverStopped)) }
  }
}
