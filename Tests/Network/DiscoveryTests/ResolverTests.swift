import MartletDiscovery
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

/// Name servers as resolv.conf(5) describes them, and how they are asked.
@Suite("Name servers", .realTime, .tags(.timers))
struct ResolverTests {
  @Test("the file is read as the C library reads it")
  func file() throws {
    let text = """
      # a comment
      ; another
      domain old.test
      search  one.test two.test
      nameserver ::1
      nameserver nonsense
      nameserver 127.0.0.9 # the third
      nameserver fe80::1%1
      nameserver 10.0.0.4
      options timeout:3 rotate attempts:99 ndots:2 timeout:x edns0
      """
    let configuration = ResolverConfiguration(text.replacing("\n", with: "\r\n"))
    #expect(
      configuration.servers.map(\.description) == ["[::1]:53", "127.0.0.9:53", "[fe80::1%1]:53"]
    )
    #expect(configuration.timeoutSeconds == 3)
    #expect(configuration.attempts == 5)
    #expect(configuration.candidates("a.b") == ["a.b.one.test", "a.b.two.test", "a.b"])
    #expect(configuration.candidates("a.b.c") == ["a.b.c", "a.b.c.one.test", "a.b.c.two.test"])
    #expect(configuration.candidates("a.") == ["a."])
    #expect(ResolverConfiguration("") == ResolverConfiguration())
  }

  @Test("addresses of servers")
  func addresses() {
    for (text, full) in [
      ("127.0.0.1:5353", "127.0.0.1:5353"), ("127.0.0.1", "127.0.0.1:53"), ("::1", "[::1]:53"),
      ("[::1]:54", "[::1]:54"),
    ] {
      #expect(NameServer(text)?.description == full)
    }
    for text in ["", "a", "a:53", "127.0.0.1:", "127.0.0.1:99999", "[::1", "::1%nowhere-at-all"] {
      #expect(NameServer(text) == nil, "\(text)")
    }
  }

  private static let name = "_etcd-server._tcp.example.test"
  private static let record = ServiceRecord(priority: 1, weight: 2, port: 2380, target: "a.test")

  /// An answer to the question, with `flags` as its third and fourth bytes.
  static func answer(to question: ByteBuffer, flags: UInt16, records: UInt16) -> ByteBuffer {
    var answer = ByteBuffer()
    answer.writeInteger(question.getInteger(at: 0, as: UInt16.self) ?? 0)
    answer.writeMultipleIntegers(flags, UInt16(1), records, UInt16(0), UInt16(0))
    // The question section, without the EDNS record that follows it.
    answer.writeBytes(question.readableBytesView.dropFirst(12).dropLast(11))
    for _ in 0..<records {
      answer.writeBytes([0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 60, 0, 14, 0, 1, 0, 2, 9, 76])
      answer.writeBytes([1, 97, 4, 116, 101, 115, 116, 0])
    }
    return answer
  }

  /// Runs `body` with a name server that answers datagrams with these flags and records, and TCP
  /// connections on the same port by `StreamAnswers`.
  private func withServer(
    _ host: String = "127.0.0.1",
    flags: UInt16,
    records: UInt16,
    _ body: (NameServer) async throws -> Void
  ) async throws {
    let group = MultiThreadedEventLoopGroup.singleton
    let stream = try await ServerBootstrap(group: group)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandler(StreamAnswers())
        }
      }
      .bind(host: host, port: 0).get()
    let port = try #require(stream.localAddress?.port)
    let datagrams = try await DatagramBootstrap(group: group)
      .channelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandler(
            DatagramAnswers(flags: flags, records: records)
          )
        }
      }
      .bind(host: host, port: port).get()
    do {
      try await body(try #require(NameServer(host: host, port: UInt16(port))))
    } catch {
      try await stream.close()
      try await datagrams.close()
      throw error
    }
    try await stream.close()
    try await datagrams.close()
  }

  private func ask(_ servers: [NameServer]) async throws -> [ServiceRecord] {
    var configuration = ResolverConfiguration()
    configuration.servers = servers
    configuration.attempts = 1
    return try await NIOThreadPool.singleton.runIfActive { [configuration] in
      try ServiceLookup.records(of: Self.name, configuration)
    }
  }

  @Test("the next server is asked when one is away or cannot answer")
  func nextServer() async throws {
    let away = [try #require(NameServer(host: "127.0.0.1", port: 1))]
    try await withServer(flags: 0x8182, records: 0) { failing in
      try await withServer(flags: 0x8180, records: 1) { good in
        for servers in [away + [failing, good], [good] + away] {
          let records = try await ask(servers)
          #expect(records == [Self.record])
        }
      }
      await #expect(throws: ServiceLookupError.refused(code: 2)) { try await ask(away + [failing]) }
    }
    await #expect(throws: ServiceLookupError.noAnswer(server: away[0].description)) {
      try await ask(away)
    }
  }

  @Test("what no server knows is not asked again")
  func noSuchName() async throws {
    try await withServer(flags: 0x8183, records: 0) { ignorant in
      try await withServer(flags: 0x8180, records: 1) { other in
        await #expect(throws: ServiceLookupError.noSuchName(Self.name)) {
          try await ask([ignorant, other])
        }
      }
    }
  }

  @Test("a search domain without a working server keeps nobody from the name itself")
  func failingSearchDomain() async throws {
    try await withServer(flags: 0x8180, records: 1) { server in
      let text = "search \(DatagramAnswers.failingDomain)\noptions ndots:9 attempts:1"
      var configuration = ResolverConfiguration(text)
      configuration.servers = [server]
      let records = try await NIOThreadPool.singleton.runIfActive { [configuration] in
        try ServiceLookup.records(of: Self.name, configuration)
      }
      #expect(records == [Self.record])
    }
  }

  @Test("an answer that does not fit a datagram comes by TCP")
  func truncated() async throws {
    try await withServer(flags: 0x8380, records: 0) { server in
      let records = try await ask([server])
      #expect(records.count == StreamAnswers.records)
    }
  }

  @Test("by IPv6")
  func newAddresses() async throws {
    try await withServer("::1", flags: 0x8180, records: 1) { server in
      let records = try await ask([server])
      #expect(records == [Self.record])
    }
  }
}

private final class DatagramAnswers: ChannelInboundHandler {
  typealias InboundIn = AddressedEnvelope<ByteBuffer>
  typealias OutboundOut = AddressedEnvelope<ByteBuffer>
  /// The server answers questions that contain this domain with SERVFAIL.
  static let failingDomain = "failing"
  private let flags: UInt16
  private let records: UInt16

  init(flags: UInt16, records: UInt16) {
    self.flags = flags
    self.records = records
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let question = unwrapInboundIn(data)
    let isFailing = String(buffer: question.data).contains(Self.failingDomain)
    let answer = ResolverTests.answer(
      to: question.data,
      flags: isFailing ? 0x8182 : flags,
      records: isFailing ? 0 : records
    )
    context.writeAndFlush(
      wrapOutboundOut(AddressedEnvelope(remoteAddress: question.remoteAddress, data: answer)),
      promise: nil
    )
  }
}

/// Answers over TCP, with more records than fit into a datagram.
private final class StreamAnswers: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer
  static let records = 1000
  private var received = ByteBuffer()

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    var part = unwrapInboundIn(data)
    received.writeBuffer(&part)
    guard let question = received.readLengthPrefixedSlice(as: UInt16.self) else { return }
    var answer = ResolverTests.answer(
      to: question,
      flags: 0x8180,
      records: UInt16(Self.records)
    )
    var message = ByteBuffer(integer: UInt16(answer.readableBytes))
    message.writeBuffer(&answer)
    context.writeAndFlush(wrapOutboundOut(message), promise: nil)
  }
}
