import MartletBase
import MartletMVCC
import MartletMember
import MartletProto
import MartletServices
import Synchronization

/// Answers short reads on the calling thread, as the KV service would on an event loop. The caller must have checked
/// permissions. Thread-safe.
final class DirectReads: Sendable {
  /// The resources of one read. Handed over between threads through `free`, and used by one at a time.
  private struct ReadResources: @unchecked Sendable {
    let reader: StoreReader
    let arena = Arena()
  }

  private let member: MemberContext
  /// Those not in use. There are as many as threads have read at the same time.
  private let free = Mutex<[ReadResources]>([])

  /// Longer answers are left to the KV service, which makes them in pieces.
  private static let pairBytesMax = 256 << 10
  private static let keysMax = 1000

  init(_ member: MemberContext) {
    self.member = member
  }

  /// Nil when the KV service has to be asked instead.
  func range(_ request: Etcdserverpb.RangeRequest) -> Etcdserverpb.RangeResponse? {
    guard request.serializable || member.status.readsAreLocal, !member.status.isCorrupt else {
      return nil
    }
    let resources =
      free.withLock { $0.popLast() } ?? ReadResources(reader: member.store.makeReader())
    defer {
      resources.arena.reset()
      free.withLock { $0.append(resources) }
    }
    var encoded = ByteWriter()
    request.encode(into: &encoded)
    var reply = ByteWriter(capacity: 1024)
    // On an error the result is nil, so that the KV service is asked and reports the error.
    guard
      let view = try? Etcdserverpb.RangeRequest.View(decoding: encoded.bytes, in: resources.arena),
      view.rangeEnd.isEmpty || member.store.estimateCount(view) <= Self.keysMax,
      let isWhole = try? member.store.range(
        view,
        header: member.header,
        reader: resources.reader,
        pairBytesMax: Self.pairBytesMax,
        into: &reply
      ), isWhole
    else { return nil }
    return try? Etcdserverpb.RangeResponse(decoding: reply.bytes)
  }
}
