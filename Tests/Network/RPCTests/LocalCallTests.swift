import MartletRPC
import MartletRPCServer
import MartletTestSupport
import NIOCore
import Testing

/// What is special about calls that a process makes to its own server. That they are like others is checked by the tests
/// that take a `Way`.
@Suite(.realTime, .tags(.timers))
struct LocalCallTests {
  @Test func theCallerIsHandedOver() async throws {
    try await withServer { fixture in
      let caller = CallerIdentity(address: "127.0.0.1:7", commonName: "ann", token: "simple.7")
      let options = CallOptions(timeout: .seconds(30), metadata: [("hasleader", "true")])
      let response: Blob = try await RPCClient(calling: fixture.server, as: caller)
        .unary(Echo.inspect, Blob(), options: options)
      #expect(
        response.text == """
          path=/test.Echo/Inspect authority= token=simple.7 \
          headers=["token", "hasleader"] deadline=true peer=true cn=ann
          """
      )
    }
  }

  /// No metadata names a caller, whatever way it came.
  @Test(arguments: Way.allCases) func metadataIsNoIdentity(_ way: Way) async throws {
    try await withServer { fixture in
      let options = CallOptions(metadata: [("martlet-common-name", "root")])
      let response: Blob = try await fixture.client(way).unary(
        Echo.inspect,
        Blob(),
        options: options
      )
      #expect(!response.text.contains("cn="))
    }
  }

  @Test func aLongResponseArrivesInParts() async throws {
    var configuration = RPCServerConfiguration()
    configuration.messageBytesMax = 8 << 20
    try await withServer(configuration) { fixture in
      for size in [0, 10, 5 << 20] {
        let request = Blob((0..<size).map { UInt8(truncatingIfNeeded: $0 &* 31) })
        var message = try await fixture.client(.process).unaryArriving(Echo.unary, request)
        #expect(message.length == size)
        #expect(message.isWhole == (size < 1 << 20))
        var bytes = Array(message.beginning)
        while let part = try await message.next() { bytes += part }
        #expect(bytes == request.bytes)
      }
    }
  }

  /// A caller that does not read holds the service back, and lets it go on when it reads again.
  @Test func aSlowCallerHoldsTheServiceBack() async throws {
    try await withServer { fixture in
      let stream: ResponseStream<Blob> = try await fixture.client(.process).serverStreaming(
        Echo.flood,
        Blob()
      )
      await fixture.log.wait(for: "flood stopped")
      var iterator = stream.makeAsyncIterator()
      for _ in 0..<100 { #expect(try await iterator.next()?.bytes.count == 32 << 10) }
      await fixture.log.wait(for: "flood stopped", count: 5)
      stream.cancel()
      await fixture.log.wait(for: "canceled /test.Echo/Flood")
    }
  }

  @Test func requestsAreBounded() async throws {
    var configuration = RPCServerConfiguration()
    configuration.messageBytesMax = 1000
    try await withServer(configuration) { fixture in
      let error = try await #require(throws: RPCError.self) {
        let _: Blob = try await fixture.client(.process).unary(
          Echo.unary,
          Blob([UInt8](repeating: 1, count: 1001))
        )
      }
      #expect(error.status == .messageTooLarge(1001, max: 1000))
      let metadata = [("long", String(repeating: "x", count: Metadata.bytesMax))]
      let refused = try await #require(throws: RPCError.self) {
        let _: Blob = try await fixture.client(.process).unary(
          Echo.unary,
          Blob(),
          options: CallOptions(metadata: metadata)
        )
      }
      #expect(refused.status == Metadata.tooLarge)
    }
  }

  @Test func aStoppedServerTakesNoCalls() async throws {
    try await withServer { fixture in
      let client = fixture.client(.process)
      await fixture.server.drain(timeout: .zero)
      let error = try await #require(throws: RPCError.self) {
        let _: Blob = try await client.unary(Echo.unary, Blob())
      }
      #expect(error.code == .unavailable)
      #expect(!error.mayHaveBeenProcessed)
    }
  }
}
