import Foundation
import MartletTLS
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

/// What a client asks of a server, and which errors it gives when the handshake fails.
@Suite(.realTime, .tags(.timers))
struct ClientTLSTests {
  /// Takes the first bytes that arrive on a connection.
  private final class Ear: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let heard: EventLoopPromise<[UInt8]>

    init(_ heard: EventLoopPromise<[UInt8]>) {
      self.heard = heard
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      heard.succeed(Array(unwrapInboundIn(data).readableBytesView))
      context.close(promise: nil)
    }
  }

  /// The server's name is sent without the dot that may end a fully qualified name.
  @Test(arguments: ["node.example.test", "node.example.test."], [true, false])
  func theServersNameHasNoLastDot(name: String, isHost: Bool) async throws {
    let group = MultiThreadedEventLoopGroup.singleton
    let heard = group.next().makePromise(of: [UInt8].self)
    let listener = try await ServerBootstrap(group: group)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandler(Ear(heard))
        }
      }
      .bind(host: "127.0.0.1", port: 0).get()
    var settings = ClientTLSSettings()
    if !isHost { settings.serverName = name }
    let tls = try ClientTLS(settings)
    _ = try await ClientBootstrap(group: group)
      .channelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try tls.install(on: channel, host: isHost ? name : "other.example")
        }
      }
      .connect(host: "127.0.0.1", port: listener.localAddress?.port ?? 0).get()
    let hello = try await heard.futureResult.get()
    // The name with its length before it.
    let wanted = [0, 17] + Array("node.example.test".utf8)
    let places = hello.indices.filter { hello[$0...].starts(with: wanted) }
    #expect(places.count == 1)
    try await listener.close()
  }

  /// The error when no TLS connection to the port can be made; nil if there is one.
  private func trouble(
    _ settings: ClientTLSSettings,
    port: Int,
    host: String = "localhost"
  ) async throws -> String? {
    let tls = try ClientTLS(settings)
    let loop = MultiThreadedEventLoopGroup.singleton.next()
    let outcome = loop.makePromise(of: Void.self)
    _ = try await ClientBootstrap(group: loop)
      .channelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try tls.install(on: channel, host: host)
          try channel.pipeline.syncOperations.addHandler(Asker(outcome))
        }
      }
      .connect(host: "127.0.0.1", port: port).get()
    do {
      try await outcome.futureResult.get()
      return nil
    } catch {
      return "\(error)"
    }
  }

  @Test func whatIsWrongWithAServerIsSaid() async throws {
    var setup = try ServerTLSTests.Setup()
    var client = ClientTLSSettings()
    client.authoritiesFile = try setup.folder.write("trusted.pem", try setup.authority.pem)
    let authority = setup.authority
    let rows: [(issued: Issued, text: String?)] = [
      (try authority.issue("good"), nil),
      (try authority.issue("late", end: Date() - 60), "\"late\" must be renewed"),
      (try authority.issue("early", start: Date() + 3600), "check the system clocks"),
      (try authority.issue("user", usage: [.clientAuth]), "must include serverAuth"),
      (
        try Authority("stranger").issue("strange"),
        #"the certificate of "strange" is signed by "stranger", which"#
      ),
      (
        try authority.issue("other", names: ["a.test"], addresses: [[10, 9, 8, 7]]),
        "certificate is valid for a.test, 10.9.8.7, not localhost"
      ),
    ]
    for row in rows {
      setup.settings.certificateFile = try setup.folder.write("cert.pem", try row.issued.pem)
      setup.settings.keyFile = try setup.folder.write("key.pem", try row.issued.keyPEM)
      try await setup.listen { listener, _ in
        let trouble = try await trouble(client, port: listener.port)
        if let text = row.text {
          #expect(trouble?.contains(text) == true, "\(trouble ?? "connected")")
        } else {
          #expect(trouble == nil)
        }
      }
    }
  }

  @Test(arguments: [TLSProtocolVersion.tls12, .tls13])
  func aServerThatWantsACertificateIsUnderstood(version: TLSProtocolVersion) async throws {
    var setup = try ServerTLSTests.Setup()
    try setup.askClients()
    setup.settings.newestVersion = version
    var client = ClientTLSSettings()
    client.authoritiesFile = setup.settings.authoritiesFile
    let stranger = try Authority().issue("stranger")
    try await setup.listen { listener, _ in
      let text = try await trouble(client, port: listener.port)
      #expect(text?.contains("the server requires a client certificate") == true, "\(text ?? "")")
      client.certificateFile = try setup.folder.write("own.pem", try stranger.pem)
      client.keyFile = try setup.folder.write("own.key", try stranger.keyPEM)
      let other = try await trouble(client, port: listener.port)
      #expect(other?.contains("the remote side") == true, "\(other ?? "")")
    }
  }

  @Test(arguments: ["HTTP/1.1 400 Bad Request\r\n\r\n", ""])
  func aServerWithoutTLSIsNamed(answer: String) async throws {
    let listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandler(Closer(answer))
        }
      }
      .bind(host: "127.0.0.1", port: 0).get()
    let text = try await trouble(ClientTLSSettings(), port: listener.localAddress?.port ?? 0)
    #expect(text?.contains("use http://") == true, "\(text ?? "")")
    try await listener.close()
  }
}

/// Sends something as soon as it can, and reports whether there was an answer.
private final class Asker: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer
  private let outcome: EventLoopPromise<Void>

  init(_ outcome: EventLoopPromise<Void>) {
    self.outcome = outcome
  }

  func channelActive(context: ChannelHandlerContext) {
    context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: "hello")), promise: nil)
    context.fireChannelActive()
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    outcome.succeed()
    context.close(promise: nil)
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    outcome.fail(error)
    context.close(promise: nil)
  }

  func channelInactive(context: ChannelHandlerContext) {
    outcome.fail(ChannelError.eof)
  }
}

/// Sends the same answer to every client and closes the connection.
private final class Closer: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer
  private let answer: String

  init(_ answer: String) {
    self.answer = answer
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: answer)), promise: nil)
    context.close(promise: nil)
  }
}
