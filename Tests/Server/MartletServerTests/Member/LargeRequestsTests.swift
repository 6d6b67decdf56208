import MartletBase
import MartletRPC
import MartletReplica
import MartletServer
import Testing

@Suite("Large requests on their way into the log")
struct LargeRequestsTests {
  private final class Connection: Sendable {}
  private let connections = [Connection(), Connection(), Connection()]

  private func request(_ call: UInt64, byteCount: Int, arrival: UInt64 = 0) -> LargeRequests.Request
  {
    LargeRequests.Request(
      .put,
      SharedBytes([UInt8](repeating: 0, count: byteCount)),
      CallID(rawValue: call),
      nil,
      arrival: arrival
    )
  }

  private func takeAll(_ requests: inout LargeRequests) -> [UInt64] {
    var calls: [UInt64] = []
    while let next = requests.next() { calls.append(next.call.rawValue) }
    return calls
  }

  @Test("connections take turns, each with its requests in their order")
  func turns() {
    var requests = LargeRequests(underWayBytesMax: 100, waitingBytesMax: 1000)
    for (call, connection) in [(1, 0), (2, 0), (3, 0), (4, 1), (5, 2), (6, 1)] {
      let refused = requests.wait(
        request(UInt64(call), byteCount: 10),
        of: ObjectIdentifier(connections[connection])
      )
      #expect(refused.isEmpty)
    }
    #expect(takeAll(&requests) == [1, 4, 5, 2, 6, 3])
    #expect(!requests.isWaiting && requests.isEmpty)
  }

  @Test("bytes bound what is under way and what waits")
  func bounds() {
    var requests = LargeRequests(underWayBytesMax: 100, waitingBytesMax: 100)
    func wait(_ call: UInt64, _ requests: inout LargeRequests) -> Bool {
      requests.wait(request(call, byteCount: 60), of: ObjectIdentifier(connections[0])).isEmpty
    }
    requests.begin(CallID(rawValue: 1), byteCount: 1000, now: 1)
    #expect(!requests.hasRoom)
    #expect(wait(2, &requests))
    #expect(!wait(3, &requests))
    #expect(requests.remove { $0.call.rawValue == 2 }.count == 1)
    #expect(!requests.isWaiting)
    #expect(wait(3, &requests))
    requests.noteAnswered(CallID(rawValue: 7), now: 5)
    #expect(!requests.hasRoom && requests.lastAnswer == 0)
    requests.noteAnswered(CallID(rawValue: 1), now: 6)
    #expect(requests.hasRoom && requests.lastAnswer == 6)
    #expect(takeAll(&requests) == [3])
  }

  @Test("when too much waits, the newest of whoever has the most waiting is refused")
  func refusals() {
    var requests = LargeRequests(underWayBytesMax: 100, waitingBytesMax: 100)
    func wait(_ call: UInt64, _ byteCount: Int, _ connection: Int) -> [UInt64] {
      requests.wait(
        request(call, byteCount: byteCount),
        of: ObjectIdentifier(connections[connection])
      ).map(\.call.rawValue)
    }
    for call in 1...5 { #expect(wait(UInt64(call), 20, 0) == []) }
    #expect(!requests.hasPlace(for: 1))
    #expect(wait(6, 20, 0) == [6])
    #expect(wait(7, 30, 1) == [5, 4])
    #expect(requests.hasPlace(for: 10) && !requests.hasPlace(for: 11))
    #expect(wait(8, 101, 2) == [8])
    #expect(takeAll(&requests) == [1, 7, 2, 3])
    #expect(requests.hasPlace(for: 100) && requests.isEmpty)
  }

  @Test("a request of which nobody hears any more does not keep its room")
  func lost() {
    var requests = LargeRequests(underWayBytesMax: 100, waitingBytesMax: 100)
    requests.begin(CallID(rawValue: 1), byteCount: 60, now: 10)
    requests.begin(CallID(rawValue: 2), byteCount: 60, now: 20)
    requests.giveUp(before: 10)
    #expect(!requests.hasRoom)
    requests.giveUp(before: 20)
    #expect(requests.hasRoom && !requests.isEmpty)
    // An answer that comes after its request was given up changes nothing.
    requests.noteAnswered(CallID(rawValue: 1), now: 30)
    #expect(requests.lastAnswer == 0)
    requests.noteAnswered(CallID(rawValue: 2), now: 40)
    #expect(requests.isEmpty && requests.lastAnswer == 40)
  }
}
