import MartletDiscovery
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

/// Queries to a name server on loopback. `test_martletctl_discovery.py` covers resolv.conf.
@Suite("Name servers", .realTime, .tags(.timers))
struct ResolverTests {
  private static let name = "_etcd-server._tcp.example.test"
  private static let record = ServiceRecord(priority: 1, weight: 2, port: 2380, target: "a.test")
  /// `a.test`, with a pointer to the last label of `name` in the question.
  private static let target: [UInt8] = [1, 97, 0xc0, 38]
  private static let service = Response.record(type: 33, [0, 1, 0, 2, 9, 76] + target)
  private static let truncated = Response(flags: 0x8380)

  /// Runs `body` with the address of a name server. Without `stream`, it accepts TCP connections and stays silent.
  private func withServer(
    _ host: String = "127.0.0.1",
    datagram: Response,
    stream: Response? = nil,
    _ body: (String) async throws -> Void
  ) async throws {
    let group = MultiThreadedEventLoopGroup.singleton
    let listener = try await ServerBootstrap(group: group)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandler(StreamResponder(stream))
        }
      }
      .bind(host: host, port: 0).get()
    defer { listener.close(promise: nil) }
    let port = try #require(listener.localAddress?.port)
    let socket = try await DatagramBootstrap(group: group)
      .channelInitializer { $0.pipeline.addHandler(DatagramResponder(datagram)) }
      .bind(host: host, port: port).get()
    defer { socket.close(promise: nil) }
    try await body(host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)")
  }

  @Test(arguments: ["127.0.0.1", "::1"]) func recordsOfOtherTypesAreSkipped(
    host: String
  )
    async throws
  {
    let alias = Response.record(type: 5, Self.target)
    try await withServer(host, datagram: Response(records: [alias, Self.service])) { server in
      let records = try await ServiceLookup.records(of: Self.name, server: server)
      #expect(records == [Self.record])
    }
  }

  @Test(arguments: ["127.0.0.1", "::1"]) func aTruncatedResponseIsRepeatedOverTCP(
    host: String
  )
    async throws
  {
    let long = Response(records: Array(repeating: Self.service, count: 1000))
    try await withServer(host, datagram: Self.truncated, stream: long) { server in
      let records = try await ServiceLookup.records(of: Self.name, server: server)
      #expect(records == Array(repeating: Self.record, count: 1000))
    }
  }

  @Test func aSilentTCPServerDoesNotHoldTheCaller() async throws {
    try await withServer(datagram: Self.truncated) { server in
      await #expect(throws: ServiceLookupError.noAnswer) {
        try await ServiceLookup.records(of: Self.name, server: server, timeout: .milliseconds(200))
      }
    }
  }

  @Test func allNamesOfAnAddressAreReturned() async throws {
    let records = [[1, 97, 0], [1, 98, 1, 99, 0]].map { Response.record(type: 12, $0) }
    try await withServer(datagram: Response(records: records)) { server in
      let names = try await NIOThreadPool.singleton.runIfActive {
        try ServiceLookup.names(of: [127, 0, 0, 1], server: server)
      }
      #expect(names == ["a", "b.c"])
    }
  }

  @Test func failuresAreDistinguished() async throws {
    let loop = Response.record(type: 33, [0, 1, 0, 2, 9, 76, 0xc0, 66])
    let cases: [(Response, ServiceLookupError)] = [
      (Response(flags: 0x8183), .noSuchName(Self.name)),
      (Response(), .noSuchName(Self.name)),
      (Response(records: [Response.record(type: 5, Self.target)]), .noSuchName(Self.name)),
      (Response(flags: 0x8182), .noAnswer),
      (Response(records: [Array(Self.service.dropLast())]), .malformed),
      (Response(records: [Response.record(type: 33, [0, 1]), Self.service]), .malformed),
      (Response(records: [loop]), .malformed),
    ]
    for (response, error) in cases {
      try await withServer(datagram: response) { server in
        await #expect(throws: error, "\(response)") {
          try await ServiceLookup.records(of: Self.name, server: server)
        }
      }
    }
  }

  @Test func invalidNamesAreRejected() async throws {
    try await withServer(datagram: Response(records: [Self.service])) { server in
      for name in ["a\0.test", String(repeating: "a", count: 64) + ".test"] {
        await #expect(throws: ServiceLookupError.badName(name)) {
          try await ServiceLookup.records(of: name, server: server)
        }
      }
    }
  }

  @Test(arguments: ["a", "a:53", ":53", "127.0.0.1:", "127.0.0.1:99999", "[::1", "::1%nowhere"])
  func invalidServersAreRejected(server: String) async {
    await #expect(throws: ServiceLookupError.badServer(server)) {
      try await ServiceLookup.records(of: Self.name, server: server)
    }
  }
}

private struct Response {
  var flags: UInt16 = 0x8180
  var records: [[UInt8]] = []

  /// A record for the name in the question.
  static func record(type: UInt8, _ data: [UInt8]) -> [UInt8] {
    [0xc0, 12, 0, type, 0, 1, 0, 0, 0, 60, 0, UInt8(data.count)] + data
  }

  func bytes(for query: ByteBuffer) -> ByteBuffer {
    var bytes = ByteBuffer(bytes: query.readableBytesView.prefix(2))
    bytes.writeMultipleIntegers(flags, UInt16(1), UInt16(records.count), UInt16(0), UInt16(0))
    // The question section, without the EDNS record that follows it.
    bytes.writeBytes(query.readableBytesView.dropFirst(12).dropLast(11))
    bytes.writeBytes(records.joined())
    return bytes
  }
}

private final class DatagramResponder: ChannelInboundHandler, Sendable {
  typealias InboundIn = AddressedEnvelope<ByteBuffer>
  typealias OutboundOut = AddressedEnvelope<ByteBuffer>
  private let response: Response

  init(_ response: Response) {
    self.response = response
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    var envelope = unwrapInboundIn(data)
    envelope.data = response.bytes(for: envelope.data)
    context.writeAndFlush(wrapOutboundOut(envelope), promise: nil)
  }
}

private final class StreamResponder: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer
  private let response: Response?
  private var received = ByteBuffer()

  init(_ response: Response?) {
    self.response = response
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    received.writeImmutableBuffer(unwrapInboundIn(data))
    guard let query = received.readLengthPrefixedSlice(as: UInt16.self),
      let bytes = response?.bytes(for: query)
    else { return }
    var message = ByteBuffer(integer: UInt16(bytes.readableBytes))
    message.writeImmutableBuffer(bytes)
    context.writeAndFlush(wrapOutboundOut(message), promise: nil)
  }
}
