import MartletBase
import MartletRPC
import MartletRPCServer
import MartletTestSupport
import NIOCore
import Synchronization
import Testing

/// What interceptors see of calls.
@Suite(.realTime, .tags(.timers))
struct InterceptorTests {
  /// Records requests, and rejects those whose message is `no`.
  private final class Recorder: AdmittingInterceptor, Sendable {
    let lines = Mutex<[String]>([])
    let delay: UInt64

    init(delay: UInt64 = 0) { self.delay = delay }

    func admit(_ request: ClientRequest) -> RPCStatus? {
      guard request.key.elementsEqual("no".utf8) else { return nil }
      request.rejectionDelayNanoseconds = delay
      return .resourceExhausted("over")
    }

    func ended(_ request: ClientRequest) {
      let phases = RequestPhase.allCases.map(request.nanoseconds(in:))
      #expect(phases.reduce(0, +) == request.nanoseconds)
      #expect(request.address.starts(with: "127.0.0.1:".utf8))
      if request.isRejected { #expect(request.nanoseconds >= delay) }
      let key = String(decoding: request.key, as: UTF8.self)
      let line =
        "\(request.api.name) \(request.method.name) \(key) \(request.code.name) "
        + "\(request.bytesIn) \(request.bytesOut)"
      lines.withLock { $0.append(line) }
    }

    var setUp: SetUp {
      { [self] loop, _ in
        loop.interceptors.add(self)
        loop.interceptCalls { info in
          RequestMethod(
            name: String(info.path.split(separator: "/").last ?? ""),
            kind: .read,
            describeRequest: {
              $1.addRange($0, UnsafeRawBufferPointer(start: nil, count: 0), .read)
            }
          )
        }
      }
    }

    /// Waits for the event loops first, which end a request in the turn of its response.
    func lines(of fixture: Fixture) async -> [String] {
      _ = await fixture.server.counters()
      return lines.withLock { $0 }
    }
  }

  @Test func aCallIsOneRequest() async throws {
    let recorder = Recorder()
    try await withServer(setUp: recorder.setUp) { fixture in
      let _: Blob = try await fixture.client.unary(Echo.unary, Blob("abc"))
      let hanging = Task { let _: Blob = try await fixture.client.unary(Echo.hang, Blob("?")) }
      await fixture.log.wait(for: "hanging")
      hanging.cancel()
      await fixture.log.wait(for: "canceled \(Echo.hang.path)")
      let lines = await recorder.lines(of: fixture)
      #expect(lines == ["grpc Unary abc OK 3 8", "grpc Hang ? Canceled 1 0"])
    }
  }

  @Test func eachMessageOfAStreamIsARequest() async throws {
    let recorder = Recorder()
    try await withServer(setUp: recorder.setUp) { fixture in
      let call: StreamingCall<Blob, Blob> = try await fixture.client.bidirectional(Echo.collect)
      for part in ["a", "bc"] { await call.send(Blob(part)) }
      call.finishSending()
      _ = try await call.response()
      let lines = await recorder.lines(of: fixture)
      #expect(lines == ["grpc Collect a OK 1 0", "grpc Collect bc OK 2 0"])
    }
  }

  @Test(arguments: [0, 5_000_000] as [UInt64]) func rejection(delay: UInt64) async throws {
    let recorder = Recorder(delay: delay)
    try await withServer(setUp: recorder.setUp) { fixture in
      await #expect {
        let _: Blob = try await fixture.client.unary(Echo.hang, Blob("no"))
      } throws: {
        ($0 as? RPCError)?.status == .resourceExhausted("over")
      }
      let lines = await recorder.lines(of: fixture)
      #expect(lines == ["grpc Hang no ResourceExhausted 2 0"])
      #expect(fixture.log.events.isEmpty)
    }
  }

  @Test func onlyRelayedLocalCallsAreRequests() async throws {
    let recorder = Recorder()
    try await withServer(setUp: recorder.setUp) { fixture in
      for api in [nil, RequestAPI.json] {
        let caller = CallerIdentity(address: "127.0.0.1:7", api: api)
        let client = RPCClient(calling: fixture.server, as: caller)
        let _: Blob = try await client.unary(Echo.unary, Blob("a"))
      }
      let lines = await recorder.lines(of: fixture)
      #expect(lines == ["json Unary a OK 1 6"])
    }
  }
}
