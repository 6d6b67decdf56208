import MartletRPC
import MartletRPCServer
import MartletTestSupport
import Testing

/// Calls that have to wait until the server decides whether they may begin.
@Suite(.realTime, .tags(.timers))
struct AdmissionTests {
  /// Lets calls wait the first `questions` times that a loop asks about one, and then answers with
  /// `outcome`.
  private static func decide(after questions: Int, _ outcome: CallAdmission) -> SetUp {
    { loop, _ in
      var asked = 0
      loop.guardCalls { _ in
        { _, _ in
          asked += 1
          return asked > questions ? outcome : .waits(orElse: nil)
        }
      }
    }
  }

  @Test func messagesWaitInOrder() async throws {
    try await withServer(setUp: Self.decide(after: 5, .begins)) { fixture in
      let call: StreamingCall<Blob, Blob> = try await fixture.client.bidirectional(Echo.collect)
      for part in ["a", "bc", "", "def"] { await call.send(Blob(part)) }
      call.finishSending()
      let collected = try await call.response().text
      #expect(collected == "abcdef")
    }
  }

  @Test func refusedLater() async throws {
    let status = RPCStatus(.unauthenticated, "no")
    try await withServer(setUp: Self.decide(after: 5, .refused(status))) { fixture in
      await #expect {
        let _: Blob = try await fixture.client.unary(Echo.unary, Blob("a"))
      } throws: {
        ($0 as? RPCError)?.status == status
      }
      #expect(fixture.log.events.isEmpty)
    }
  }

  @Test func keptMessagesAreBounded() async throws {
    var configuration = RPCServerConfiguration()
    configuration.undecidedBytesMax = 10_000
    try await withServer(configuration, setUp: Self.decide(after: 5, .begins)) { fixture in
      let long = Blob([UInt8](repeating: 7, count: 10_000))
      await #expect {
        let _: Blob = try await fixture.client.unary(Echo.unary, long)
      } throws: {
        ($0 as? RPCError)?.code == .resourceExhausted
      }
      // The bytes of the refused call are free again for the next ones. Once the server decides at
      // the first question, messages do not wait and the bound does not apply.
      for _ in 0..<3 {
        let short = Blob([UInt8](repeating: 7, count: 9_000))
        let answer: Blob = try await fixture.client.unary(Echo.unary, short)
        #expect(answer == short)
      }
      let answer: Blob = try await fixture.client.unary(Echo.unary, long)
      #expect(answer == long)
    }
  }
}
