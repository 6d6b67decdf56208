import Logging
import MartletBase
import MartletConfiguration
import MartletCrypto
import MartletEtcdFiles
import MartletEvents
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
import MartletReplica
import MartletStorage
import MartletTelemetry
import MartletThreads

/// A snapshot for a client, in the format of etcd: the database in blobs, then the SHA-256 of all of it.
///
/// Each blob is made when the client has taken those before, from a read transaction that lasts as long as this object.
final class ClientSnapshot: ResponseSource, @unchecked Sendable {
  // Used by one thread at a time, which `BackpressuredResponse` ensures.
  private let shared: MemberContext
  private let database: EtcdDatabase
  private let start = MonotonicTime.now
  private var sentBytes = 0
  private var digest = Digest(.sha256)
  private var pace: SnapshotPace = SnapshotPace()

  /// A blob is made in slices of this length, which stay in the processor's cache while they are hashed and copied.
  private static let sliceBytes: Int = 256 << 10
  /// Beyond this many exports, blobs are short. That bounds the memory of clients that begin fast and then stall.
  private static let fastCountMax: Int = 4
  /// The field of `SnapshotResponse` that has the blob.
  private static let blobField = 3
  /// How many snapshots may be sent at a time. Each holds one of the store's read transactions, whose number is limited.
  private static let countMax = 64

  private static let revoked = RPCStatus(
    .unavailable,
    "etcdserver: snapshot cancelled: the store could no longer retain its data under concurrent writes"
  )

  private enum Failure: Error {
    case tooMany
    case cancelled
  }

  /// Measures what the store has committed, which takes about as long as reading all of it. Gives up soon after
  /// `isCancelled` returns true.
  init(of shared: MemberContext, isCancelled: () -> Bool) throws {
    guard shared.files.base.exportCount < Self.countMax else { throw Failure.tooMany }
    self.shared = shared
    database = try EtcdDatabase(of: shared.files.base, path: shared.files.base.path) { _ in
      if isCancelled() { throw Failure.cancelled }
    }
    shared.logger.log(.sendsBackup, ["total-bytes": .number(database.sizeBytes)])
  }

  /// The status that tells a client of an error.
  static func status(of error: any Error) -> RPCStatus {
    switch error {
    case Failure.tooMany: RPCStatus(.tooManyRequests)
    case Failure.cancelled: RPCStatus(.serverStopped)
    case StorageError.cancelled: revoked
    case let error as StorageError where error.isDamage: RPCStatus(.serverStopped)
    default: RPCStatus(.internal, "etcdserver: snapshot failed: \(error)")
    }
  }

  var revocation: RPCStatus? { database.isCancelled ? Self.revoked : nil }
  var worksAhead: Bool { pace.isFast }

  private var hasSpareMemory: Bool {
    !shared.settings.memory.isReduced && shared.responses.isOpen
      && shared.files.base.exportCount <= Self.fastCountMax
  }

  /// Writes the next `SnapshotResponse`.
  func next(
    reader: StoreReader,
    into message: inout ByteWriter,
    _ announce: (Int) -> Void
  ) -> BackpressuredResponse.Step {
    var response = Etcdserverpb.SnapshotResponse()
    response.header = shared.responseHeader
    response.version = Version.storage
    let wanted: Int = pace.nextBlobBytes(at: .now, hasSpareMemory: hasSpareMemory)
    let count: Int = min(wanted, database.sizeBytes - sentBytes)
    do {
      if count > 0 {
        response.remainingBytes = UInt64(database.sizeBytes - sentBytes - count)
        response.encode(into: &message)
        try appendBlob(count, to: &message)
        return .more
      }
      // A database that is longer than measured throws at its end.
      while try database.next(Self.sliceBytes, { _ in }) {}
    } catch {
      return .failed(Self.status(of: error))
    }
    response.blob = digest.value
    response.encode(into: &message)
    shared.metrics.snapshots.recordNanoseconds(since: start)
    shared.logger.log(
      .sentBackup,
      ["total-bytes": .number(database.sizeBytes), "took": .took(since: start)]
    )
    return .last
  }

  private func appendBlob(_ count: Int, to message: inout ByteWriter) throws {
    message.append(field: Self.blobField, lengthOfContent: count)
    _ = message.reserve(count)
    let end: Int = sentBytes + count
    while sentBytes < end {
      let hasMore: Bool = try database.next(min(Self.sliceBytes, end - sentBytes)) { slice in
        digest.add(slice)
        message.append(slice)
        sentBytes += slice.count
      }
      precondition(hasMore, "the database ended after \(sentBytes) of \(database.sizeBytes) bytes")
    }
  }
}
