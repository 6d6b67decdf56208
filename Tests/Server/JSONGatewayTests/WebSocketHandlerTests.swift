import MartletBase
import MartletJSONGateway
import MartletRPC
import MartletRPCServer
import MartletTestSupport
import NIOCore
import NIOEmbedded
import Testing

/// Reading the frames of a WebSocket client, in pieces of any size.
@Suite(.realTime, .tags(.timers))
struct WebSocketHandlerTests {
  /// A frame as clients send it, with one mask for all.
  static func frame(_ first: UInt8, _ payload: [UInt8]) -> [UInt8] {
    let mask: [UInt8] = [0x12, 0x80, 0xFF, 0x01]
    let length: [UInt8] =
      payload.count < 126
      ? [UInt8(payload.count)] : [126, UInt8(payload.count >> 8), UInt8(payload.count & 255)]
    return [first, 0x80 | length[0]] + length.dropFirst() + mask
      + payload.enumerated().map { $0.element ^ mask[$0.offset & 3] }
  }

  struct Outcome: Equatable {
    var lines: [UInt8] = []
    var sent: [UInt8] = []

    /// The status code, if the server's first frame closes the connection.
    var closeCode: Int? {
      sent.count >= 4 && sent[0] == 0x88 ? Int(sent[2]) << 8 | Int(sent[3]) : nil
    }
  }

  static func read(
    _ pieces: [[UInt8]],
    messageBytesMax: Int = 1000,
    memory: Int = .max
  ) async throws -> Outcome {
    let channel = NIOAsyncTestingChannel()
    let body = try await channel.testingEventLoop.executeInContext {
      let body = try WebSocketHandler.install(on: channel, messageBytesMax: messageBytesMax) {
        $0 <= memory
      } onClose: { _ in
      }
      for piece in pieces { channel.pipeline.fireChannelRead(ByteBuffer(bytes: piece)) }
      return body
    }
    body.end()
    var outcome = Outcome(lines: await body.next() ?? [])
    while let bytes = try await channel.readOutbound(as: ByteBuffer.self) {
      outcome.sent += bytes.readableBytesView
    }
    _ = try await channel.finish(acceptAlreadyClosed: true)
    return outcome
  }

  @Test func piecesDoNotMatter() async throws {
    let text = [UInt8](repeating: 0x61, count: 300)
    let frames: [(UInt8, [UInt8])] = [
      (0x81, [0x68, 0x69]), (0x01, text), (0x89, [1]), (0x8A, []), (0x80, [0x62]),
      (0x88, [3, 0xE8, 0x62]), (0x81, [0x63]),
    ]
    let bytes = frames.flatMap(Self.frame)
    let lines: [UInt8] = [0x68, 0x69, 10] + text + [0x62, 10]
    for size in [1, 2, 3, 7, 100, bytes.count] {
      let pieces = stride(from: 0, to: bytes.count, by: size).map {
        Array(bytes[$0..<min($0 + size, bytes.count)])
      }
      let outcome = try await Self.read(pieces)
      #expect(outcome == Outcome(lines: lines, sent: [0x8A, 1, 1, 0x88, 2, 3, 0xE8]))
    }
  }

  /// Joining a million fragments takes linear time. If each copied those before it, this would take
  /// minutes.
  @Test func messageInVeryManyFragments() async throws {
    let count = 1 << 20
    let middle = Self.frame(0x00, [0x62])
    var bytes = Self.frame(0x01, [0x61])
    for _ in 0..<count { bytes += middle }
    bytes += Self.frame(0x80, [0x63])
    let lines: [UInt8] = [0x61] + [UInt8](repeating: 0x62, count: count) + [0x63, 10]
    #expect(try await Self.read([bytes], messageBytesMax: count + 2) == Outcome(lines: lines))
  }

  @Test func lengthsAreCheckedBeforeTheirBytesCome() async throws {
    let endless: [UInt8] = [0x81, 0xFF] + [UInt8](repeating: 0xFF, count: 12)
    #expect(try await Self.read([endless]).closeCode == 1009)
    let half = [UInt8](repeating: 0, count: 600)
    #expect(
      try await Self.read([Self.frame(0x01, half), Self.frame(0x80, half)]).closeCode == 1009
    )
  }

  @Test func incompleteFramesCountAsMemory() async throws {
    let text = [UInt8](repeating: 0, count: 300)
    let pieces = [Self.frame(0x01, text), Array(Self.frame(0x80, text).dropLast())]
    #expect(try await Self.read(pieces, memory: 599) == Outcome())
    #expect(try await Self.read(pieces, memory: 598).closeCode == 1009)
  }

  @Test func closingWithNonsense() async throws {
    for payload: [UInt8] in [[3], [0, 0], [3, 0xED], [0x13, 0x88]] {
      #expect(try await Self.read([Self.frame(0x88, payload)]).closeCode == 1002, "\(payload)")
    }
  }

  @Test func garbage() async throws {
    var random = SeededGenerator(seed: 77)
    for _ in 0..<1000 {
      let bytes = (0..<random.below(40)).map { _ in
        random.chance(40)
          ? random.pick([0x81, 0x01, 0x80, 0x88, 0x89, 0x82, 0xFE, 0xFF, 0])
          : UInt8(random.below(256))
      }
      let whole = try await Self.read([bytes])
      let single = try await Self.read(bytes.map { [$0] })
      #expect(whole == single, "\(bytes)")
    }
  }
}
