import Dispatch
import MartletBase
import MartletCompression
import MartletPeer
import MartletRaft
import MartletReplica
import MartletTestSupport
import NIOCore
import Synchronization
import Testing

@Suite(.timeLimit(.minutes(10)), .realTime, .tags(.timers))
struct PeerCompressionTests {
  private let start = NIODeadline.uptimeNanoseconds(1_000_000_000_000)
  private let text = Array(String(repeating: "apiVersion: v1\n", count: 1000).utf8)

  private func policy() -> CompressionPolicy { CompressionPolicy(CompressionPolicy.Thresholds()) }

  /// The policy after a second in which `bytes` were sent every 10 ms, each time followed by a backlog of `wait`.
  private func policy(sending bytes: Int, wait: TimeAmount) -> CompressionPolicy {
    var policy = policy()
    for step in Int64(0)..<100 {
      let now = start + .milliseconds(10 * step)
      policy.noteSent(bytes: bytes, at: now)
      policy.noteBacklog(at: now)
      policy.noteWritable(at: now + wait)
    }
    return policy
  }

  @Test func aDistantPeerGetsCompressedData() {
    var policy = policy()
    policy.roundTrip = .microseconds(100)
    #expect(!policy.compresses(at: start))
    policy.roundTrip = .milliseconds(1)
    #expect(policy.compresses(at: start))
  }

  @Test func aLinkIsSlowIfItIsBackedUpAtALowRate() {
    let now = start + .seconds(1)
    let slow = policy(sending: 100_000, wait: .milliseconds(9))
    #expect(slow.compresses(at: now) && !slow.compresses(at: now + .seconds(60)))
    #expect(!policy(sending: 1_000_000, wait: .milliseconds(9)).compresses(at: now))
    #expect(!policy(sending: 100_000, wait: .milliseconds(1)).compresses(at: now))
  }

  @Test func aBatchMustHaveTheSizeThatItClaims() throws {
    let compressed = try #require(
      text.withUnsafeBytes { CompressedData(compressing: $0, with: Compressor()) }
    )
    // The size is a tag and a varint of two bytes.
    let frameField = Array(compressed.batch.array.dropFirst(3))
    func plain(claiming size: UInt64) -> [UInt8]? {
      var writer = ByteWriter()
      writer.append(field: 2, varint: size)
      frameField.withUnsafeBytes { writer.append($0) }
      return SharedBytes(writer.takeBlock()).withUnsafeBytes {
        CompressedData(batch: $0)?.plain(with: Decompressor())
      }
    }
    #expect(plain(claiming: 15_000) == text)
    for size in [0, 14_999, 15_001, 1 << 30, UInt64.max] { #expect(plain(claiming: size) == nil) }
  }

  @Test(arguments: [true, false])
  func appendsArriveInOrder(isDistant: Bool) async throws {
    let folder = try SocketFolder()
    let a = try await TestPeer.start(1, in: folder) { configuration, _ in
      configuration.compression.slowBytesPerSecond = 0
      if isDistant { configuration.compression.distantRoundTrip = .zero }
    }
    let b = try await TestPeer.start(2, in: folder)
    a.transport.update(peers: [b.address])
    try await eventually("a greeting") { a.recorder.value.connected[b.id] != nil }
    var random = SeededGenerator(seed: 1)
    let noise = (0..<300_000).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    let contents = [[UInt8]](repeating: text, count: 100) + [noise, [1], text]
    let messages = contents.enumerated().map { number, content in
      var message = RaftMessage(.app, from: a.id, to: b.id, term: Term(1))
      let index = LogIndex(UInt64(number + 1))
      message.entries = [Entry(term: Term(1), index: index, payload: .normal(SharedBytes(content)))]
      return message
    }
    a.transport.send(messages)
    try await eventually("all appends") { b.recorder.value.messages.count == messages.count }
    #expect(b.recorder.value.messages.flatMap(\.entries) == messages.flatMap(\.entries))
    let sent = try #require(a.transport.traffic.first).traffic.sentBytes.load(ordering: .relaxed)
    #expect(isDistant ? sent < 400_000 : sent > 1_800_000)
    await a.stop()
    await b.stop()
  }

  /// Otherwise a member that catches up would delay the responses of the others, and with them every commit.
  @Test func otherPeersAreHeardWhileABacklogIsCompressed() async throws {
    let folder = try SocketFolder()
    let gate = DispatchSemaphore(value: 0)
    let heard = Mutex<[MemberID: Int]>([:])
    let sender = Mutex<PeerTransport?>(nil)
    @Sendable func sentBytes(_ transport: PeerTransport?) -> Int {
      transport?.traffic.reduce(0) { $0 + $1.traffic.sentBytes.load(ordering: .relaxed) } ?? 0
    }
    let a = try await TestPeer.start(1, in: folder) { configuration, handlers in
      configuration.compression.distantRoundTrip = .zero
      handlers.received = { messages, _ in
        guard let from = messages.first?.from else { return }
        let bytes = sentBytes(sender.withLock { $0 })
        heard.withLock { $0[from] = $0[from] ?? bytes }
        if from == MemberID(2) { gate.wait() }
      }
    }
    sender.withLock { $0 = a.transport }
    let b = try await TestPeer.start(2, in: folder)
    let c = try await TestPeer.start(3, in: folder)
    a.transport.update(peers: [b.address, c.address])
    for peer in [b, c] { peer.transport.update(peers: [a.address]) }
    try await eventually("greetings") {
      a.recorder.value.connected[b.id] != nil && c.recorder.value.connected[a.id] != nil
    }
    // While the event loop of `a` is held, it gets a backlog for `b` and a message from `c`.
    b.transport.send([b.message(to: a.id, 1)])
    try await eventually("a held loop") { heard.withLock { $0[b.id] != nil } }
    var append = RaftMessage(.app, from: a.id, to: b.id, term: Term(1))
    let content = SharedBytes([UInt8](repeating: 7, count: 200_000))
    append.entries = [Entry(term: Term(1), index: LogIndex(1), payload: .normal(content))]
    a.transport.send(Array(repeating: append, count: 100))
    // When the second is counted, the first has been written.
    for _ in 1...2 {
      let before = sentBytes(c.transport)
      c.transport.send([RaftMessage(.app, from: c.id, to: a.id, term: Term(1))])
      try await eventually("a sent message") { sentBytes(c.transport) > before }
    }
    gate.signal()
    try await eventually("all messages") {
      b.recorder.value.messages.count == 100 && heard.withLock { $0[c.id] != nil }
    }
    #expect(try #require(heard.withLock { $0[c.id] }) < sentBytes(a.transport))
    sender.withLock { $0 = nil }
    for peer in [a, b, c] { await peer.stop() }
  }
}
