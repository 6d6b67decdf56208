import Logging
import MartletBase
import MartletFiles
package import MartletInternalProto
import MartletMemberFiles
import MartletMembership
package import MartletPeer
package import MartletProto
import MartletRPC
import MartletRepair
import MartletReplica
import MartletStartRules
import MartletThreads
import Synchronization

/// Saves the `PlaceRecord` of a running member on a thread of its own, and responds to directories that may be copies. Thread-safe.
package final class PlaceKeeper: Sendable {
  private struct Visit {
    var claim: Martletpb.Incarnation
    var time: ContinuousClock.Instant
    var isBesideOriginal: Bool
  }

  private struct State {
    /// Nil for a pod or a standby, which have none. Its table is the last one that was saved.
    var record: PlaceRecord?
    var mark: CopyMark?
    /// The latest request of a waiting copy, by member ID.
    var visits: [UInt64: Visit] = [:]
  }

  let incarnations: IncarnationRegistry
  private let state: Mutex<State>
  private let here: FileLocation
  private let address: String
  private let path: String
  private let logger: Logger
  private let wakeUps = Mailbox<Void>()

  /// Longer than a round of `CopyCheck`.
  private static let reportedTime = Duration.seconds(10)
  /// How long a copy of one member makes those of others suspect.
  private static let suspicionTime = Duration.seconds(86_400)
  private static let retryNanoseconds: UInt64 = 1_000_000_000
  private static let idleNanoseconds: UInt64 = 3600_000_000_000

  init(_ files: MemberFiles, logger: Logger) {
    var record: PlaceRecord? = files.plan.place
    address = files.plan.address
    incarnations = IncarnationRegistry(record?.incarnations) { [wakeUps] in wakeUps.post(()) }
    path = files.directory.path
    self.logger = logger
    here = FileLocation(ofDataDirectory: path)
    if record?.location?.isSame(as: here) == true { record?.location = here }
    state = Mutex(State(record: record))
  }

  /// Binds the directory to its place. The member is ready, so its address leads to it.
  package func noteReady() {
    let previous: FileLocation? = state.withLock { state in
      defer { state.record?.location = here }
      return state.record?.location
    }
    incarnations.change { table in
      table.noteReached(at: address, inOtherFiles: previous != nil && previous != here)
      return false
    }
    wakeUps.post(())
  }

  /// Handles a peer's verdict, and returns the reason to stop. A directory in its own place that was not replaced gets no mark,
  /// because the other process is the copy.
  func noteRival(hasReplacedThis: Bool) -> String {
    guard let record = state.withLock({ $0.record }), hasReplacedThis || record.location != here
    else {
      return
        "another process is already running as this member, so one data directory is a copy of "
        + "the other; stop the copy"
    }
    return preventStart(as: .copy)
  }

  /// Saves the mark in the background, and returns the reason to stop.
  func preventStart(as mark: CopyMark) -> String {
    state.withLock { $0.mark = mark }
    wakeUps.post(())
    return mark.explanation(for: path)
  }

  // MARK: Claims

  /// Nil unless the request has a claim. A claim is granted in the response to a repetition, when it has been saved.
  package func respond(
    to request: Martletpb.ClusterStateRequest,
    _ member: LocalMember
  ) async throws(PeerRefusal) -> Martletpb.IncarnationReport? {
    guard let claim = request.claim, request.clusterID == member.clusterID.rawValue else {
      return nil
    }
    let id = MemberID(claim.memberID)
    let isConnected: Bool = id == member.memberID || member.peers.connectedSince(id) != nil
    let lineage: UInt64 = max(request.lineage, Martletpb.IncarnationTable.originalLineage)
    let isSaved: Bool = state.withLock { $0.record?.incarnations.peers.contains(claim) == true }
    if lineage == incarnations.table.presumedLineage, member.members[id] != nil,
      !claim.urls.isEmpty, claim.address.utf8.count <= ServerURL.lengthBytesMax
    {
      let visit = Visit(claim: claim, time: .now, isBesideOriginal: isConnected)
      state.withLock { $0.visits[claim.memberID] = visit }
      if !isConnected { incarnations.change { $0.record(claim) } }
    }
    guard var report = await member.replica.call(.incarnationReport(for: id)) else {
      throw PeerRefusal(.serverStopped)
    }
    report.incarnations = incarnations.table
    report.instance = member.peers.configuration.instance
    report.isConnected = isConnected
    report.isGranted = isSaved
    report.lastInstance = member.peers.contact(with: id)?.instance ?? 0
    report.hasSeenCopies = visits(within: Self.suspicionTime).contains {
      $0.isBesideOriginal && $0.claim.memberID != claim.memberID
    }
    return report
  }

  /// The waiting copies that have just asked this member.
  package var copies: [Martletpb.MemberCopy] {
    visits(within: Self.reportedTime).map { visit in
      Martletpb.MemberCopy(
        memberID: visit.claim.memberID,
        host: visit.claim.urls.first?.host ?? "",
        peerURLs: visit.isBesideOriginal ? [] : visit.claim.urls.map(\.description)
      )
    }
  }

  /// Omits the copies whose claims were accepted.
  private func visits(within time: Duration) -> [Visit] {
    let table: Martletpb.IncarnationTable = incarnations.table
    return state.withLock { $0.visits }.sorted { $0.key < $1.key }.map(\.value).filter {
      .now < $0.time + time && table.incarnation(of: $0.claim.memberID)?.address != $0.claim.address
    }
  }

  // MARK: Saving

  /// The background job.
  package func run() async {
    guard state.withLock({ $0.record != nil }) else { return }
    await BlockingWork.runJob(name: "martlet-place", closing: wakeUps) { [self] in
      var hasFailed = false
      repeat {
        hasFailed = !save(isRetry: hasFailed)
      } while wakeUps.sleep(nanoseconds: hasFailed ? Self.retryNanoseconds : Self.idleNanoseconds)
      _ = save(isRetry: hasFailed, hasStopped: true)
    }
  }

  private func save(isRetry: Bool, hasStopped: Bool = false) -> Bool {
    let current: State = state.withLock { $0 }
    guard var record = current.record else { return true }
    record.incarnations = incarnations.table
    if record.location == here {
      record.instance = PeerConfiguration.processInstance
      record.hasStopped = hasStopped
    }
    let files = RepairFiles(dataDirectory: path)
    do throws(FileError) {
      if let mark = current.mark, files.copyMark != mark { try files.mark(as: mark) }
      // After a failure, the file may have the content without being durable.
      if isRetry || PlaceRecord(dataDirectory: path) != record {
        try files.place.write(record.fields)
      }
    } catch {
      if !isRetry {
        logger.warning("failed to update a file; retrying", metadata: ["cause": "\(error)"])
      }
      return false
    }
    state.withLock { $0.record?.incarnations = record.incarnations }
    return true
  }
}
