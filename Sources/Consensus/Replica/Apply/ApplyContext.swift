import MartletBase
import MartletInternalProto
import MartletMVCC
import MartletProto
import MartletRaft

/// The entry that is being applied: the memory for its decoded request, and the destination of its results.
///
/// A class, because the closure that encodes a response uses the context too.
final class ApplyContext {
  /// Responses by event loop.
  let replies: [ReplyQueue]
  var willApply: ((Entry) -> Void)?
  var meter: ApplyMeter?
  /// A replay ends at this revision, even among the expiries of one entry; nil in a member.
  var revisionMax: Revision?
  private(set) var index = LogIndex.zero
  private(set) var term = Term.zero
  /// Whether the latest response to the entry was an error.
  private(set) var hasFailed = false
  /// Takes the responses for which no call waits.
  private let scratch = ReplyQueue()
  private let arena = Arena()
  /// The message in `arena`, and the entry that it comes from. Several checks read it before the entry is applied.
  private var decoded: (index: LogIndex, table: UnsafeRawPointer, message: UnsafeRawPointer)?
  private var corruption: ReplicaOutput.Corruption?

  init(loopCount: Int) {
    replies = (0..<loopCount).map { _ in ReplyQueue() }
  }

  func begin(_ entry: Entry) {
    willApply?(entry)
    index = entry.index
    term = entry.term
    hasFailed = false
  }

  /// Decodes a request. Entries were checked before they were proposed, so one that does not decode is a
  /// fault of the proposer: it changes nothing, the same way on every member. The view is valid until
  /// another request is decoded.
  func decode<View: MessageView>(_ request: InternalRequest) -> View? {
    let table = UnsafeRawPointer(View.table)
    if let decoded, decoded.index == request.index, decoded.table == table {
      return View(raw: decoded.message.assumingMemoryBound(to: View.CMessage.self))
    }
    decoded = nil
    arena.reset()
    guard let view = try? View(decoding: request.request, in: arena) else { return nil }
    decoded = request.index.map { ($0, table, UnsafeRawPointer(view.raw)) }
    return view
  }

  /// The limit of the pairs in the response to a change; nil if no call of this member waits for it.
  func pairBytesMax(for request: InternalRequest) -> Int? {
    isAwaited(request.handle) ? ReplicaConfiguration.replyPairBytesMax : nil
  }

  private func isAwaited(_ handle: RequestHandle) -> Bool {
    handle != .none && handle.loop < replies.count
  }

  /// Adds a response to the queue of the event loop whose call waits for it. If no call waits, `encode` still runs for
  /// its effects, and the response is discarded. `encode` returns the part that still has to be read from the store, if any.
  func reply(
    to handle: RequestHandle,
    _ encode: (inout ByteWriter) throws(RequestError) -> ResponsePieces?
  ) {
    if isAwaited(handle) {
      hasFailed = !replies[handle.loop].reply(to: handle.call, encode)
    } else {
      hasFailed = !scratch.discard(encode)
    }
  }

  /// Records that the entry has raised the alarm CORRUPT for `member`.
  func noteCorruption(of member: MemberID, _ report: Etcdserverpb.CorruptionReport?) {
    corruption = ReplicaOutput.Corruption(member: member, entry: index, report: report)
  }

  func takeCorruption() -> ReplicaOutput.Corruption? { corruption.take() }
}
