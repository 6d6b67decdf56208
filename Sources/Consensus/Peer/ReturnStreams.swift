import MartletBase
import MartletRPC
import MartletRPCServer
import MartletRaft

/// The streams that peers have opened to this member, as a way back to them. Confined to the transport's
/// event loop.
///
/// While a peer's port refuses connections, messages for it are sent as responses on its own `RaftStream`:
/// after the greeting, each response is a `martletpb.RaftBatch`. A caller permits that by naming the stream's
/// lane in the header `martlet-lane`.
///
/// Only a *paired* stream is used: one that was open at the same time as the stream in the other direction.
/// Each member has then passed the checks of the other's port, such as that of its client certificate.
final class ReturnStreams: @unchecked Sendable {
  final class Stream {
    let call: ServerCall
    var isPaired = false

    init(_ call: ServerCall) {
      self.call = call
    }

    func send(_ messages: [RaftMessage]) -> Int {
      var encoder = RaftEncoder(messages)
      call.send { encoder.writeAll(into: &$0) }
      return encoder.length
    }
  }

  private struct Key: Hashable {
    var peer: MemberID
    var lane: PeerLink.Lane
  }

  private let confinement = ThreadConfinement()
  private var streams: [Key: Stream] = [:]
  /// The callers of all open streams, including those that cannot serve as a way back.
  private var callers: [CallID: MemberID] = [:]
  /// When the last stream ended, or when `isPortUnreachable` last returned true.
  private var quietSince: UInt64 = 0

  /// Peers that lose a connection to a working port reconnect well within this time.
  private static let patienceNanoseconds: UInt64 = 500_000_000

  subscript(peer: MemberID, lane: PeerLink.Lane) -> Stream? {
    confinement.assertOwner()
    return streams[Key(peer: peer, lane: lane)]
  }

  func hasStream(from peer: MemberID) -> Bool {
    confinement.assertOwner()
    return callers.values.contains(peer)
  }

  /// Adds a stream whose greeting has been sent, in place of an earlier one.
  func add(_ call: ServerCall, from peer: MemberID) {
    confinement.assertOwner()
    callers[call.id] = peer
    guard let lane = call.header(named: "martlet-lane").flatMap({ PeerLink.Lane(rawValue: $0) })
    else { return }
    streams[Key(peer: peer, lane: lane)] = Stream(call)
  }

  func remove(_ id: CallID) {
    confinement.assertOwner()
    callers[id] = nil
    guard let key = streams.first(where: { $0.value.call.id == id })?.key else { return }
    streams[key] = nil
    quietSince = PeerTransport.now
  }

  /// To be called when a peer has used the way back. Returns true at intervals while no peer has a stream to
  /// this member.
  func isPortUnreachable() -> Bool {
    confinement.assertOwner()
    guard streams.isEmpty, PeerTransport.now - quietSince >= Self.patienceNanoseconds else {
      return false
    }
    quietSince = PeerTransport.now
    return true
  }
}
