package import Logging
package import MartletBase
import MartletEvents
package import MartletRaft
import MartletReplica
package import MartletStorage
import MartletTelemetry
import MartletThreads
import Synchronization

/// Sends the store as a snapshot to members that lag too far behind for the log. Each member gets one snapshot at a time,
/// independently of the others.
package final class SnapshotSender: Sendable {
  /// Sends a snapshot to `message.to`. Returns once it was verified there.
  package typealias Transmit =
    @Sendable (_ message: RaftMessage, _ snapshot: StoreSnapshotReader) async throws -> Void

  /// The task that serves one member for as long as it has requests.
  private struct Worker {
    var waiting: [RaftMessage]
    let task: Task<Void, Never>
  }

  private struct State {
    var workers: [MemberID: Worker] = [:]
    /// The pause after the next failure, for members whose last snapshot failed.
    var retrySeconds: [MemberID: Int64] = [:]
    var isStopped = false
  }

  private let storage: LMDBStorage
  private let logger: Logger
  private let flush: @Sendable () async -> Void
  private let transmit: Transmit
  private let report: @Sendable (_ peer: MemberID, _ isDelivered: Bool) -> Void
  private let state = Mutex(State())

  /// After a failure, the seconds until the next try for the same member. They double with each further
  /// failure, up to the maximum.
  private static let retrySecondsMin: Int64 = 1
  private static let retrySecondsMax: Int64 = 30
  /// Requests that may wait for one member. Raft makes a further one only in a new term, so the newest are kept.
  private static let waitingMax = 8

  /// `flush` has everything applied so far written to the store's file. `report` tells Raft how it
  /// went; it is called once for each message.
  package init(
    storage: LMDBStorage,
    logger: Logger,
    flush: @escaping @Sendable () async -> Void,
    transmit: @escaping Transmit,
    report: @escaping @Sendable (_ peer: MemberID, _ isDelivered: Bool) -> Void
  ) {
    self.storage = storage
    self.logger = logger
    self.flush = flush
    self.transmit = transmit
    self.report = report
  }

  /// Queues a snapshot for the member that Raft's message names. Returns at once. Any thread.
  package func requestSnapshot(_ message: RaftMessage) {
    let peer = message.to
    state.withLock { state in
      guard !state.isStopped else { return }
      var worker =
        state.workers[peer] ?? Worker(waiting: [], task: Task.detached { await self.serve(peer) })
      worker.waiting = Array(worker.waiting.suffix(Self.waitingMax - 1)) + [message]
      state.workers[peer] = worker
    }
  }

  /// Cancels the snapshots in progress, and waits until they have ended.
  package func stop() async {
    let tasks = state.withLock { state in
      state.isStopped = true
      return state.workers.values.map(\.task)
    }
    for task in tasks { task.cancel() }
    for task in tasks { await task.value }
  }

  private func serve(_ peer: MemberID) async {
    while let message = takeRequest(for: peer) {
      do {
        await flush()
        try await Self.send(message, StoreSnapshotReader(of: storage), transmit, logger)
        state.withLock { $0.retrySeconds[peer] = nil }
        report(peer, true)
      } catch {
        reportFailure(error, of: peer)
      }
    }
  }

  /// The next request for a member. When there is none, its worker is removed.
  private func takeRequest(for peer: MemberID) -> RaftMessage? {
    state.withLock { state in
      guard !state.isStopped, state.workers[peer]?.waiting.isEmpty == false else {
        state.workers[peer] = nil
        return nil
      }
      return state.workers[peer]?.waiting.removeFirst()
    }
  }

  private func reportFailure(_ error: any Error, of peer: MemberID) {
    logger.warning(
      "failed to send a snapshot to a member",
      metadata: ["member": "\(peer)", "cause": "\(error)"]
    )
    let seconds = state.withLock { state in
      let seconds = state.retrySeconds[peer, default: Self.retrySecondsMin]
      state.retrySeconds[peer] = min(seconds * 2, Self.retrySecondsMax)
      return seconds
    }
    // Raft asks again as soon as it hears of the failure, so that is reported after the pause.
    Task.detached { [report] in
      try? await Task.sleep(for: .seconds(seconds))
      report(peer, false)
    }
  }

  private static func send(
    _ message: RaftMessage,
    _ snapshot: StoreSnapshotReader,
    _ transmit: Transmit,
    _ logger: Logger
  ) async throws {
    // The receiver takes a message for malformed whose snapshot has a later term, but only after everything
    // has arrived.
    guard let message = message.announcing(snapshot.mark) else { throw LeadershipLostError() }
    let start = MonotonicTime.now
    var fields: Logger.Metadata = [
      "remote-peer-id": "\(message.to)", "snapshot-index": .number(snapshot.mark.index),
    ]
    logger.log(.sendsSnapshot, fields)
    do {
      try await transmit(message, snapshot)
    } catch {
      if snapshot.isCancelled { throw SnapshotRevokedError() }
      throw error
    }
    fields["bytes"] = .number(snapshot.sentBytes)
    fields["took"] = .took(since: start)
    logger.log(.sentSnapshot, fields)
  }
}

private struct SnapshotRevokedError: Error, CustomStringConvertible {
  var description: String { "the snapshot kept the store from reclaiming space, and was cancelled" }
}

/// See `RaftMessage.announcing`.
private struct LeadershipLostError: Error, CustomStringConvertible {
  var description: String { "this member is no longer the leader" }
}
