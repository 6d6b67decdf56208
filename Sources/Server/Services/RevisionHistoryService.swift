import MartletAuth
import MartletBase
import MartletMVCC
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import Synchronization

/// The History service of one event loop. The reader pool makes its responses, because the times are on disk.
final class RevisionHistoryService: HistoryService {
  /// The most changes that one request may name.
  static let changesMax = 10_000

  private let loop: RequestLoop
  private let backlog = Backlog()

  init(loop: RequestLoop) {
    self.loop = loop
  }

  func callCancelled(_ call: ServerCall) {}

  func revisionAt(
    _ request: IncomingMessage<Martletpb.RevisionAtRequest.View>,
    _ call: ServerCall
  ) {
    guard loop.admit(call, { _ in true }) != nil, let slot = takeSlot(bytes: 0, call) else {
      return
    }
    let shared = loop.shared
    let time = Timestamp(milliseconds: request.view.time)
    let isSerializable = request.view.serializable
    if shared.status.isLearner, !isSerializable { return call.finish(call.learnerRefusal) }
    Self.respond(to: call, on: loop, isLinearizable: !isSerializable, slot) {
      () throws(RPCStatus) in try Self.find(time, in: shared)
    }
  }

  func describeChanges(
    _ request: IncomingMessage<Martletpb.DescribeChangesRequest.View>,
    _ call: ServerCall
  ) {
    let shared = loop.shared
    let named = request.view.changes
    guard named.count <= Self.changesMax else {
      let problem = "a request can describe at most \(Self.changesMax) changes, not \(named.count)"
      return call.finish(RPCStatus(.invalidArgument, "martlet: \(problem)"))
    }
    if named.contains(where: { $0.key.isEmpty }) {
      return call.finish(RPCStatus(RequestError(StoreError.keyNotProvided)))
    }
    let admission = loop.admit(call) { access in named.allSatisfy { access.permitsReading($0.key) }
    }
    let bytes = request.bytes.count + named.count * Backlog.changeBytes
    guard let stamp = admission, let slot = takeSlot(bytes: bytes, call) else { return }
    let changes = Martletpb.DescribeChangesRequest(request.view).changes
    // The client may have read the changes from a member that is ahead of this one.
    let current = shared.store.currentRevision.rawValue
    let canCatchUp = !shared.status.isLearner && shared.status.role.canConfirmReads
    let mustCatchUp = canCatchUp && changes.contains { $0.revision > current }
    let isPermitted: @Sendable (ServerCall) -> Bool = { [responder = loop.responder] call in
      responder.isStillPermitted(call, since: stamp) { access in
        changes.allSatisfy { $0.key.withUnsafeBytes { access.permitsReading($0) } }
      }
    }
    Self.respond(to: call, on: loop, isLinearizable: mustCatchUp, slot, if: isPermitted) {
      () throws(RPCStatus) in
      try Self.describe(changes, in: shared)
    }
  }

  private static func find(
    _ time: Timestamp,
    in member: MemberContext
  ) throws(RPCStatus) -> Martletpb.RevisionAtResponse {
    let found: Store.RevisionAtTime
    let neighbors: [Timestamp]
    do throws(StoreError) {
      found = try member.store.revision(at: time)
      let revisions = found.revision.map { [$0, Revision($0.rawValue &+ 1)] } ?? []
      neighbors = try member.store.origins(of: revisions).values.map(\.time)
    } catch {
      throw RPCStatus(RequestError(error))
    }
    // The log has no evidence of a setback until the next write.
    let recorded = member.status.setbacks
    let setbacks = recorded.noting(.now, at: member.status.current.clock) ?? recorded
    do throws(UnreliableTime) {
      try setbacks.check(time, between: neighbors)
    } catch {
      throw RPCStatus(.failedPrecondition, "martlet: \(error)")
    }
    return Martletpb.RevisionAtResponse(
      header: member.responseHeader,
      revision: found.revision?.rawValue ?? 0,
      earliestTime: found.earliest.milliseconds
    )
  }

  /// A revision at which the key did not change gets no origin in the response: it may belong to
  /// keys that the caller cannot read.
  private static func describe(
    _ changes: [Martletpb.KeyChange],
    in member: MemberContext
  ) throws(RPCStatus) -> Martletpb.DescribeChangesResponse {
    let revisions: [Revision?] = changes.map { change in
      let revision = Revision(change.revision)
      return change.key.withUnsafeBytes { member.store.hasChange(of: $0, at: revision) }
        ? revision : nil
    }
    let known: [Revision: RevisionOrigin]
    do throws(StoreError) {
      known = try member.store.origins(of: revisions.compactMap { $0 })
    } catch {
      throw RPCStatus(RequestError(error))
    }
    let origins: [Martletpb.ChangeOrigin] = revisions.map { revision in
      guard let revision, let origin = known[revision] else { return Martletpb.ChangeOrigin() }
      return Martletpb.ChangeOrigin(
        time: origin.time.milliseconds,
        author: origin.author,
        isExpiry: origin.isExpiry
      )
    }
    return Martletpb.DescribeChangesResponse(header: member.responseHeader, origins: origins)
  }

  /// Responds with what `read` returns on a thread of the reader pool.
  private static func respond<Response: Message>(
    to call: ServerCall,
    on loop: RequestLoop,
    isLinearizable: Bool,
    _ slot: Slot,
    if isPermitted: @escaping @Sendable (ServerCall) -> Bool = { _ in true },
    _ read: @escaping @Sendable () throws(RPCStatus) -> Response
  ) {
    let id = call.id
    let submit: @Sendable (ServerCall) -> Void = { call in
      let isSubmitted = loop.shared.readers.submitShort { _ in
        defer { withExtendedLifetime(slot) {} }
        do throws(RPCStatus) {
          let response: Response = try read()
          loop.calls.withCall(id) { call in
            guard isPermitted(call) else { return call.finish(RPCStatus(.oldAuthRevision)) }
            call.respond(with: response)
          }
        } catch {
          loop.calls.finishCall(id, error)
        }
      }
      if !isSubmitted { call.finish(RPCStatus(.serverStopped)) }
    }
    guard isLinearizable, !loop.shared.status.readsAreLocal else { return submit(call) }
    loop.reads.whenLinearizable(.onLoop(submit), call)
  }

  /// Counts a request as in progress, or ends the call when there are too many.
  private func takeSlot(bytes: Int, _ call: ServerCall) -> Slot? {
    guard
      backlog.bytes.load(ordering: .relaxed) < loop.shared.settings.memory.historyRequestBytesMax
    else {
      call.finish(RPCStatus(.tooManyRequests))
      return nil
    }
    return Slot(bytes: bytes + Backlog.requestBytes, in: backlog)
  }
}

/// The approximate memory of an event loop's requests in progress, which also bounds their work in the reader pool.
private final class Backlog: Sendable {
  /// The cost of a request and of each change in it, in addition to the encoded size.
  static let requestBytes = 4096
  static let changeBytes = 256

  let bytes = Atomic<Int>(0)
}

/// A request's share of the backlog, which is returned when the last reference ends.
private final class Slot: Sendable {
  private let bytes: Int
  private let backlog: Backlog

  init(bytes: Int, in backlog: Backlog) {
    self.bytes = bytes
    self.backlog = backlog
    backlog.bytes.add(bytes, ordering: .relaxed)
  }

  deinit { backlog.bytes.subtract(bytes, ordering: .relaxed) }
}
