import MartletBase
import MartletMembership
import MartletPeer
import MartletRaft
import MartletTestSupport
import NIOCore
import Synchronization
import Testing

/// Receives a snapshot into memory.
final class MemoryReceiver: SnapshotReceiver {
  struct Content {
    var data: [UInt8] = []
    var sha256: [UInt8]?
    var isAbandoned = false
    var unansweredMax = 0
  }

  struct Refusal: Error, CustomStringConvertible {
    var description: String { "the hash differs" }
  }

  private let content = Mutex(Content())
  let accepts: Bool
  let failsAfterBytes: Int

  init(accepts: Bool = true, failsAfterBytes: Int = .max) {
    self.accepts = accepts
    self.failsAfterBytes = failsAfterBytes
  }

  var value: Content { content.withLock { $0 } }

  func receive(_ data: [UInt8]) async throws {
    let count = content.withLock { content in
      content.data += data
      return content.data.count
    }
    if count > failsAfterBytes { throw Refusal() }
  }

  func finish(sha256: [UInt8]) async throws {
    content.withLock { $0.sha256 = sha256 }
    if !accepts { throw Refusal() }
  }

  func abandon() {
    content.withLock { $0.isAbandoned = true }
  }
}

@Suite(.timeLimit(.minutes(10)), .realTime, .tags(.timers))
struct SnapshotTests {
  static let chunkBytes = 64 << 10

  /// Sends `bytes` from one transport to another, and returns the error if there is one.
  static func send(
    _ bytes: [UInt8],
    to receiver: MemoryReceiver?,
    announced: Int? = nil,
    isDistant: Bool = false,
    inspect: (PeerTraffic) -> Void = { _ in }
  ) async throws -> String? {
    let folder = try SocketFolder()
    let a = try await TestPeer.start(1, in: folder) { configuration, _ in
      configuration.snapshotChunkBytes = chunkBytes
      if isDistant { configuration.compression.distantRoundTrip = .zero }
    }
    let b = try await TestPeer.start(2, in: folder) { configuration, handlers in
      configuration.snapshotChunkBytes = chunkBytes
      handlers.makeSnapshotReceiver = { message, bytesMax, storeBytes in
        message.snapshot?.index == LogIndex(40) && bytesMax == UInt64(announced ?? bytes.count)
          && storeBytes == 77 ? receiver : nil
      }
    }
    // Nobody listens at the first address, so what was read for it is sent to the second one.
    let nobody = try #require(try? TestPeer.nobody(in: folder))
    a.transport.update(peers: [PeerAddress(id: b.id, urls: [nobody, b.url])])
    if isDistant {
      try await eventually("a greeting") { a.recorder.value.connected[b.id] != nil }
    }
    var message = RaftMessage(.snapshot, from: a.id, to: b.id, term: Term(3))
    message.snapshot = LogMark(
      index: LogIndex(40),
      term: Term(2),
      confState: ConfState(voters: [MemberID(1), MemberID(2)])
    )
    let sent = Mutex(0)
    var failure: String?
    do {
      try await a.transport.sendSnapshot(
        message,
        bytesMax: UInt64(announced ?? bytes.count),
        storeBytes: 77,
        next: { bytesMax in
          sent.withLock { sent in
            guard sent < bytes.count else { return nil }
            let end = min(bytes.count, sent + bytesMax)
            defer { sent = end }
            return Array(bytes[sent..<end])
          }
        },
        sha256: { [1, 2, 3] }
      )
    } catch {
      failure = "\(error)"
    }
    for (_, traffic) in a.transport.traffic { inspect(traffic) }
    await a.stop()
    await b.stop()
    return failure
  }

  @Test func aSnapshotArrivesWhole() async throws {
    let receiver = MemoryReceiver()
    let bytes = (0..<1_000_000).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 8) }
    let failure = try await Self.send(bytes, to: receiver)
    #expect(failure == nil)
    #expect(receiver.value.data == bytes && receiver.value.sha256 == [1, 2, 3])
    #expect(!receiver.value.isAbandoned)
  }

  @Test func aDistantPeerGetsTheCompressiblePartsCompressed() async throws {
    let receiver = MemoryReceiver()
    var random = SeededGenerator(seed: 1)
    let text = Array(String(repeating: "snapshot", count: 50_000).utf8)
    let bytes = text + (0..<140_000).map { _ in UInt8(truncatingIfNeeded: random.next()) } + text
    var sent = 0
    let failure = try await Self.send(bytes, to: receiver, isDistant: true) {
      sent = $0.sentBytes.load(ordering: .relaxed)
    }
    #expect(failure == nil && receiver.value.data == bytes)
    #expect(sent > 140_000 && sent < 400_000)
  }

  @Test func aReceiverThatRefusesIsHeard() async throws {
    let bytes = [UInt8](repeating: 5, count: 500_000)
    let atEnd = MemoryReceiver(accepts: false)
    #expect(try await Self.send(bytes, to: atEnd)?.contains("the hash differs") == true)
    try await eventually("abandoned") { atEnd.value.isAbandoned }
    let midway = MemoryReceiver(failsAfterBytes: 100_000)
    #expect(try await Self.send(bytes, to: midway)?.contains("the hash differs") == true)
    try await eventually("abandoned") { midway.value.isAbandoned }
    #expect(midway.value.sha256 == nil)
    #expect(try await Self.send(bytes, to: nil)?.contains("cannot accept a snapshot") == true)
  }

  @Test func aSnapshotIsNotLongerThanAnnounced() async throws {
    let bytes = [UInt8](repeating: 5, count: 200_000)
    let short = MemoryReceiver()
    #expect(try await Self.send(bytes, to: short, announced: 300_000) == nil)
    #expect(short.value.data == bytes && short.value.sha256 == [1, 2, 3])
    // This is more than may be in flight at once, so the receiver has already begun when the excess
    // is noticed.
    let more = [UInt8](repeating: 5, count: 1_000_000)
    let long = MemoryReceiver()
    #expect(try await Self.send(more, to: long, announced: 900_000)?.contains("900000") == true)
    try await eventually("abandoned") { long.value.isAbandoned }
    #expect(long.value.sha256 == nil)
  }
}

extension TestPeer {
  /// An address on which nobody listens.
  static func nobody(in folder: SocketFolder) throws -> ServerURL {
    try ServerURL("unix://\(folder.path)/9.sock")
  }
}
