import MartletRPC
import MartletServer
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

@Suite("Turns of long answers", .realTime, .tags(.timers))
struct ResponseSchedulerTests {
  /// Asks for turns on an event loop and keeps those that it gets. Used on that loop only.
  private final class TurnRequester: @unchecked Sendable {
    let eventLoop = TestMember.group.next()
    let budget: ResponseBudget
    let turns: ResponseScheduler
    private let connections = [TurnRequester.Connection(), TurnRequester.Connection()]
    private var held: [UInt64: ResponseScheduler.Turn] = [:]

    private final class Connection: Sendable {}

    /// `perConnection` and `all` say for how many responses there is room.
    init(perConnection: Int, all: Int, requestBytesMax: Int = 1 << 20) {
      budget = ResponseBudget(bytesMax: all * ResponseScheduler.responseBytes)
      turns = ResponseScheduler(
        eventLoop: eventLoop,
        budget: budget,
        connectionBytes: perConnection * ResponseScheduler.responseBytes,
        requestBytesMax: requestBytesMax
      )
    }

    /// The calls that have their turn, in ascending order.
    var begun: [UInt64] { held.keys.sorted() }

    @discardableResult
    func enter(_ call: UInt64, connection: Int, requestBytes: Int = 0) -> Bool {
      turns.enter(
        CallID(rawValue: call),
        of: ObjectIdentifier(connections[connection]),
        requestBytes: requestBytes
      ) { self.held[call] = $0 }
    }

    func end(_ call: UInt64) {
      held[call] = nil
      turns.leave(CallID(rawValue: call))
    }
  }

  private func onLoop(
    _ requester: TurnRequester,
    _ body: @escaping @Sendable (TurnRequester) -> Void
  ) async throws {
    try await requester.eventLoop.submit { body(requester) }.get()
  }

  @Test("what a connection asks for beyond its share waits, in order, and delays nobody else")
  func shares() async throws {
    let requester = TurnRequester(perConnection: 2, all: 100)
    try await onLoop(requester) { requester in
      for call in 0..<5 { requester.enter(UInt64(call), connection: 0) }
      #expect(requester.begun == [0, 1])
      requester.enter(10, connection: 1)
      #expect(requester.begun == [0, 1, 10])
      requester.end(1)
    }
    try await onLoop(requester) { requester in
      #expect(requester.begun == [0, 2, 10])
      requester.end(3)
      requester.end(0)
      requester.end(2)
    }
    try await onLoop(requester) { requester in
      #expect(requester.begun == [4, 10])
      #expect(requester.turns.waitingCount == 0)
      requester.end(4)
      requester.end(10)
      #expect(requester.budget.bytes == 0)
    }
  }

  @Test("with no room left each connection still has one answer under way")
  func fullBudget() async throws {
    let requester = TurnRequester(perConnection: 4, all: 2)
    try await onLoop(requester) { requester in
      for call in 0..<4 { requester.enter(UInt64(call), connection: 0) }
      for call in 10..<14 { requester.enter(UInt64(call), connection: 1) }
      #expect(requester.begun == [0, 1, 10])
      requester.end(10)
    }
    try await onLoop(requester) { requester in
      #expect(requester.begun == [0, 1, 11])
      requester.end(0)
      requester.end(1)
    }
    try await onLoop(requester) { requester in
      #expect(requester.begun == [2, 11])
      for call in [0, 1, 2, 3, 10, 11, 12, 13] as [UInt64] { requester.end(call) }
    }
    try await onLoop(requester) { requester in #expect(requester.budget.bytes == 0) }
  }

  @Test("requests that wait are bounded by their bytes, for their own connection")
  func requestBytes() async throws {
    let requester = TurnRequester(perConnection: 1, all: 100, requestBytesMax: 100_000)
    try await onLoop(requester) { requester in
      #expect(requester.enter(0, connection: 0, requestBytes: 90_000))
      #expect(requester.enter(1, connection: 0, requestBytes: 90_000))
      #expect(!requester.enter(2, connection: 0, requestBytes: 90_000))
      #expect(requester.enter(3, connection: 1, requestBytes: 90_000))
      requester.end(1)
      #expect(requester.enter(4, connection: 0, requestBytes: 90_000))
      // Calls that leave while they wait give their room back, however many they are.
      for call in 100..<10_000 {
        #expect(requester.enter(UInt64(call), connection: 0))
        requester.end(UInt64(call))
      }
      requester.end(0)
    }
    try await onLoop(requester) { requester in
      #expect(requester.begun == [3, 4])
      requester.end(3)
      requester.end(4)
    }
  }
}
