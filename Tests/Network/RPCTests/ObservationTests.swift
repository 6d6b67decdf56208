import MartletBase
import MartletRPC
import MartletRPCServer
import MartletTestSupport
import NIOCore
import Synchronization
import Testing

/// What an event loop reports about calls that end.
@Suite(.realTime, .tags(.timers))
struct ObservationTests {
  private final class Notes: Sendable {
    let ended = Mutex<[String: RPCCode]>([:])
  }

  private final class NoteTracer: CallTracer {
    private final class Span {
      let name: String
      init(_ name: String) { self.name = name }
    }

    let notes: Notes
    init(_ notes: Notes) { self.notes = notes }

    func callStarted(_ call: ServerCall, _ method: MethodInfo) -> AnyObject? {
      Span("\(method.path) \(call.header(named: "traceparent") ?? "none")")
    }

    func callReceived(_ span: AnyObject, _ message: UnsafeRawBufferPointer) {}

    func callEnded(_ span: AnyObject, _ code: RPCCode) {
      guard let span = span as? Span else { return }
      notes.ended.withLock { ended in
        #expect(ended[span.name] == nil)
        ended[span.name] = code
      }
    }
  }

  private static func observing(
    _ notes: Notes,
    _ change: @escaping @Sendable (inout CallObservation) -> Void
  ) -> SetUp {
    { loop, _ in
      var observation = CallObservation()
      change(&observation)
      loop.observe(observation)
    }
  }

  /// Begins a call that the server does not answer, and cancels it `pause` after the server has got
  /// it.
  private func cancelHangingCall(
    _ fixture: Fixture,
    after pause: Duration,
    _ options: CallOptions
  ) async throws {
    let call = Task {
      let _: Blob = try await fixture.client.unary(Echo.hang, Blob("?"), options: options)
    }
    await fixture.log.wait(for: "hanging")
    try await Task.sleep(for: pause)
    call.cancel()
    _ = await call.result
    await fixture.log.wait(for: "canceled \(Echo.hang.path)")
    // The call ends in the same turn of the event loop in which the service was told.
    _ = await fixture.server.counters()
  }

  @Test func latencyIsKeptByMethod() async throws {
    let notes = Notes()
    let setUp = Self.observing(notes) { $0.measuresLatency = true }
    try await withServer(setUp: setUp) { fixture in
      for _ in 0..<20 { let _: Blob = try await fixture.client.unary(Echo.unary, Blob("a")) }
      let counters = await fixture.server.counters()
      for method in counters.methods {
        let latency = try #require(method.latency)
        #expect(latency.count == method.handled.reduce(0, +), "\(method.path)")
        #expect((latency.sum > 0) == (method.path == Echo.unary.path))
      }
    }
  }

  @Test func everyCallHasOneSpan() async throws {
    let notes = Notes()
    let setUp = Self.observing(notes) { $0.tracer = NoteTracer(notes) }
    try await withServer(setUp: setUp) { fixture in
      func options(_ parent: String) -> CallOptions {
        CallOptions(metadata: [("traceparent", parent)])
      }
      let _: Blob = try await fixture.client.unary(Echo.unary, Blob("a"), options: options("p1"))
      await #expect(throws: RPCError.self) {
        let _: Blob = try await fixture.client.unary(
          Echo.fail,
          Blob([9]),
          options: options("p2")
        )
      }
      try await cancelHangingCall(fixture, after: .zero, options("p3"))
      let ended = notes.ended.withLock { $0 }
      #expect(
        ended == [
          "\(Echo.unary.path) p1": .ok, "\(Echo.fail.path) p2": .failedPrecondition,
          "\(Echo.hang.path) p3": .canceled,
        ]
      )
    }
  }

  @Test func callsAreCountedByTheClientsVersion() async throws {
    try await withServer { fixture in
      func call(_ version: String?) async throws {
        let _: Blob = try await fixture.client.unary(
          Echo.unary,
          Blob("a"),
          options: CallOptions(metadata: version.map { [("client-api-version", $0)] } ?? [])
        )
      }
      for version in [nil, "3.5.21", "3.5.21", "3.6", "not a version", "x\"}\\"] {
        try await call(version)
      }
      let few = await clients(of: fixture)
      #expect(few == ["unknown": 3, "3.5.21": 2, "3.6": 1])
      for number in 0..<100 { try await call("9.\(number)") }
      let many = await clients(of: fixture)
      #expect(many.values.reduce(0, +) == 106)
      #expect(many.count <= 17 * fixture.server.loops.count)
      #expect((many["other"] ?? 0) > 0)
    }
  }

  private func clients(of fixture: Fixture) async -> [String: UInt64] {
    let clients = await fixture.server.counters().clients
    return Dictionary(uniqueKeysWithValues: clients.map { ($0.version, $0.unaryCalls) })
  }
}
