import Glibc
import Logging
import MartletAuth
import MartletBase
import MartletConfiguration
import MartletMVCC
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletStorage
import MartletTelemetry
import MartletThreads
import NIOCore

/// The Maintenance service of one event loop.
final class StoreMaintenanceService: MaintenanceService {
  let loop: RequestLoop

  init(loop: RequestLoop) {
    self.loop = loop
  }

  func callCancelled(_ call: ServerCall) {
    loop.responder.callCancelled(call.id)
  }

  func status(
    _ request: IncomingMessage<Etcdserverpb.StatusRequest.View>,
    _ call: ServerCall
  ) {
    let shared = loop.shared
    let replica = shared.status.current
    var response = Etcdserverpb.StatusResponse()
    response.header = shared.responseHeader
    response.version = Version.etcdCompatible
    response.storageVersion = Version.storage
    // The content of the memtables is not in the file yet, but will need space there.
    let bytesInUse = shared.files.storage.bytesInUse
    response.dbSize = Int64(max(shared.files.base.bytesAllocated, bytesInUse))
    response.dbSizeInUse = Int64(bytesInUse)
    response.dbSizeQuota = Int64(shared.quota.bytesMax ?? 0)
    response.dbSizeLive = Int64(shared.store.statistics.liveSpace)
    response.dbSizeHistory = Int64(shared.store.statistics.historySpace)
    response.isLearner = shared.status.memberList[shared.memberID]?.isLearner ?? false
    let downgrade = shared.status.downgrade
    response.downgradeInfo = Etcdserverpb.DowngradeInfo(
      enabled: downgrade != nil,
      targetVersion: downgrade?.targetVersion ?? ""
    )
    response.leader = replica.leader.rawValue
    response.raftIndex = replica.committed.rawValue
    response.raftTerm = replica.term.rawValue
    response.raftAppliedIndex = replica.applied.rawValue
    if replica.leader == .none, shared.status.role.expectsLeader {
      response.errors = [RequestError.noLeader.description]
    }
    response.errors += shared.status.alarms.alarms.map(\.text)
    call.respond(with: response)
  }

  func alarm(_ request: IncomingMessage<Etcdserverpb.AlarmRequest.View>, _ call: ServerCall) {
    guard (0...2).contains(request.view.action.rawValue) else {
      return call.finish(RPCStatus(.invalidArgument, "etcdserver: unknown alarm action"))
    }
    if request.view.action == .activate {
      guard (0...2).contains(request.view.alarm.rawValue) else {
        return call.finish(RPCStatus(.invalidArgument, "etcdserver: unknown alarm type"))
      }
      // An alarm of type NONE does not exist, so nothing is proposed; but only root may ask for it.
      if request.view.alarm == .none {
        guard loop.admit(call, \.isRoot) != nil else { return }
        return call.respond(with: Etcdserverpb.AlarmResponse(header: loop.shared.responseHeader))
      }
    }
    loop.proposals.send(.alarm, request.bytes, call)
  }

  /// How long there may be no leader, in nanoseconds, before a transfer of leadership has failed.
  private static let transferPatience: UInt64 = 5_000_000_000

  /// Hands leadership to a voter, and answers once that leads.
  func moveLeader(
    _ request: IncomingMessage<Etcdserverpb.MoveLeaderRequest.View>,
    _ call: ServerCall
  ) {
    let loop = loop
    let shared = loop.shared
    let id = call.id
    guard shared.status.current.leader == shared.memberID else {
      return call.finish(RPCStatus(.notLeader))
    }
    let target = MemberID(request.view.targetID)
    guard let member = shared.status.memberList[target], !member.isLearner else {
      return call.finish(RPCStatus(.badLeaderTransferee))
    }
    if target == shared.memberID { return call.respond(with: Etcdserverpb.MoveLeaderResponse()) }
    let isPosted = shared.local.replica.post(
      .transferLeadership(.requested(target), patienceNanoseconds: Self.transferPatience) {
        outcome in
        switch outcome {
        case .done: loop.calls.respond(id, Etcdserverpb.MoveLeaderResponse())
        case .notLeader: loop.calls.finishCall(id, RPCStatus(.notLeader))
        case .refused, .failed: loop.calls.finishCall(id, RPCStatus(.timeout))
        }
      }
    )
    if !isPosted { call.finish(RPCStatus(.serverStopped)) }
  }

  func hash(_ request: IncomingMessage<Etcdserverpb.HashRequest.View>, _ call: ServerCall) {
    let loop = loop
    let shared = loop.shared
    let id = call.id
    submit(call) { reader in
      do throws(StoreError) {
        let (hash, revision) = try MemberMetrics.measure(shared.metrics.hashes) {
          () throws(StoreError) in
          try shared.store.hash(reader: reader)
        }
        var response = Etcdserverpb.HashResponse()
        response.hash = hash
        response.header = shared.local.responseHeader(revision: revision)
        loop.calls.respond(id, response)
      } catch {
        loop.calls.finishCall(id, RPCStatus(RequestError(error)))
      }
    }
  }

  func hashKV(_ request: IncomingMessage<Etcdserverpb.HashKVRequest.View>, _ call: ServerCall) {
    let loop = loop
    let shared = loop.shared
    let id = call.id
    let revision = Revision(request.view.revision)
    submit(call) { reader in
      do throws(StoreError) {
        let result = try MemberMetrics.measure(shared.metrics.revisionHashes) {
          () throws(StoreError) in
          try shared.store.hashKV(revision: revision, reader: reader)
        }
        var response = Etcdserverpb.HashKVResponse()
        response.header = shared.local.responseHeader(revision: result.currentRevision)
        response.hash = result.hash
        // As in etcd, the value is -1 while nothing was compacted.
        response.compactRevision =
          result.compactRevision.rawValue == 0 ? -1 : result.compactRevision.rawValue
        response.hashRevision = result.hashRevision.rawValue
        loop.calls.respond(id, response)
      } catch {
        loop.calls.finishCall(id, RPCStatus(RequestError(error)))
      }
    }
  }

  func defragment(
    _ request: IncomingMessage<Etcdserverpb.DefragmentRequest.View>,
    _ call: ServerCall
  ) {
    let loop = loop
    let shared = loop.shared
    let id = call.id
    let cancellation = loop.responder.cancellationFlag(of: id)
    whenFlushed(call) { result in
      defer { loop.calls.eventLoop.execute { loop.responder.removeCancellationFlag(of: id) } }
      do {
        try result.get()
        try Self.awaitCompactions(shared, cancellation)
        try Defragmenter(
          storage: shared.files.storage,
          directory: shared.settings.databaseDirectory,
          metrics: shared.metrics,
          logger: shared.logger
        ).defragment(isCancelled: { shared.local.isStopping })
        shared.space.noteDefragmentation()
        loop.calls.respond(id, Etcdserverpb.DefragmentResponse())
      } catch  where shared.local.isStopping {
        loop.calls.finishCall(id, RPCStatus(.serverStopped))
      } catch {
        loop.calls.finishCall(
          id,
          RPCStatus(.internal, "etcdserver: defragmentation failed: \(error)")
        )
      }
    }
  }

  /// Blocks until the compactions so far have deleted their revisions, which a defragmentation would otherwise copy. As in etcd, a client
  /// that times out still gets its defragmentation, unless the compaction takes more than a minute.
  private static func awaitCompactions(
    _ shared: MemberContext,
    _ cancellation: CancellationFlag
  ) throws(StorageError) {
    let compacted: Revision = shared.store.compactedRevision
    let deadline = MonotonicTime.now.advanced(byNanoseconds: 60_000_000_000)
    // A snapshot that is installed meanwhile may be compacted less.
    while shared.store.finishedCompaction < min(compacted, shared.store.compactedRevision) {
      if shared.local.isStopping || (cancellation.isSet && .now >= deadline) { throw .cancelled }
      usleep(10_000)
    }
  }

  func snapshot(
    _ request: IncomingMessage<Etcdserverpb.SnapshotRequest.View>,
    _ call: ServerCall
  ) {
    let loop = loop
    let shared = loop.shared
    let id = call.id
    loop.running.keep(call) { $0.isRoot }
    guard call.isActive else { return }
    let cancellation = loop.responder.cancellationFlag(of: id)
    let remote = call.peerAddress
    whenFlushed(call) { result in
      do {
        try result.get()
        let snapshot = try ClientSnapshot(of: shared) {
          cancellation.isSet || shared.local.isStopping
        }
        Task { await Self.warnIfStale(shared.local) }
        loop.calls.withCall(id) { _ in
          BackpressuredResponse.start(loop.responder, id, from: snapshot)
        }
      } catch {
        let status = ClientSnapshot.status(of: error)
        if !cancellation.isSet, !shared.local.isStopping {
          shared.logger.log(
            level: status.code == .internal ? .error : .warning,
            "failed to send a snapshot to a client",
            metadata: ["remote": .string(remote), "cause": .string(status.message)]
          )
        }
        loop.calls.withCall(id) { call in
          loop.responder.removeCancellationFlag(of: id)
          call.finish(status)
        }
      }
    }
  }

  /// Logs a warning unless a quorum confirms that this member is up to date. The snapshot is sent either way, because
  /// it may be all that is left of a cluster.
  private static func warnIfStale(_ member: LocalMember) async {
    guard let failure = await member.linearizableReadFailure(), !member.isStopping else {
      return
    }
    member.logger.warning(
      "a snapshot for a client may be stale: no quorum confirms that this member is up to date",
      metadata: ["cause": "\(failure)"]
    )
  }

  /// Runs `body` on a thread of the reader pool once everything applied so far is in the store's file.
  private func whenFlushed(
    _ call: ServerCall,
    _ body: @escaping @Sendable (Result<Void, FlushError>) -> Void
  ) {
    let loop = loop
    let readers = loop.shared.readers
    let id = call.id
    guard readers.hasRoom else {
      loop.responder.removeCancellationFlag(of: id)
      return call.finish(RPCStatus(.tooManyRequests))
    }
    let flushed = ReplicaThread.Input.flushAll { result in
      if !readers.submit({ _ in body(result) }) {
        loop.calls.finishCall(id, RPCStatus(.serverStopped))
      }
    }
    if !loop.shared.local.replica.post(flushed) { call.finish(RPCStatus(.serverStopped)) }
  }

  private func submit(_ call: ServerCall, _ job: @escaping @Sendable (StoreReader) -> Void) {
    guard loop.shared.readers.hasRoom else { return call.finish(RPCStatus(.tooManyRequests)) }
    if !loop.shared.readers.submit(job) {
      call.finish(RPCStatus(.serverStopped))
    }
  }
}
