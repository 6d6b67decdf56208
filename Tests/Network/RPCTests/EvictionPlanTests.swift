import MartletRPCServer
import Testing

@Suite struct EvictionPlanTests {
  private typealias Plan = EvictionPlan<Int>

  /// A lower ID is an older connection.
  private func held(
    _ ids: Range<Int>,
    by user: String = "",
    at host: String,
    isIdle: Bool = true
  )
    -> [Plan.Connection]
  {
    ids.map { id in
      let use = ConnectionUse(
        peer: "\(host):\(1000 + id)",
        user: [UInt8](user.utf8),
        isIdle: isIdle,
        openingTime: UInt64(id)
      )
      return (id, use)
    }
  }

  private func evicted(from connections: [Plan.Connection], for host: String) -> Int? {
    var plan = Plan(connections)
    return plan.evict(for: "\(host):9")?.id
  }

  @Test func theUserWithTheMostLosesItsOldestIdleConnection() {
    let quiet = held(0..<5, by: "quiet", at: "a")
    let noisy =
      held(5..<8, by: "noisy", at: "a", isIdle: false) + held(8..<11, by: "noisy", at: "b")
    #expect(evicted(from: quiet + noisy, for: "a") == 8)
  }

  @Test func anAddressGivesWayOnlyToOthers() {
    let connections = held(0..<2, at: "[::2]") + held(2..<9, at: "[::1]")
    #expect(evicted(from: connections, for: "[::2]") == 2)
    #expect(evicted(from: connections, for: "[::1]") == nil)
  }

  @Test func busyConnectionsGiveWayOnlyToAnotherAddress() {
    let connections = held(0..<9, by: "noisy", at: "a", isIdle: false)
    #expect(evicted(from: connections, for: "a") == nil)
    #expect(evicted(from: connections, for: "b") == 0)
  }

  @Test func equalSharesStay() {
    #expect(evicted(from: held(0..<5, at: "a") + held(5..<9, at: "b"), for: "b") == nil)
    #expect(evicted(from: held(0..<1, at: "a") + held(1..<2, at: "b"), for: "c") == nil)
    #expect(evicted(from: [], for: "a") == nil)
  }

  @Test func onePlanServesAShareOfTheConnectionsAndOutlastsRefusals() {
    var plan = Plan(held(0..<160, at: "a"))
    for id in 0...10 {
      let refused: Int? = plan.evict(for: "a:9")?.id
      #expect(refused == nil && !plan.isUsedUp)
      let chosen: Int? = plan.evict(for: "b:9")?.id
      #expect(chosen == id)
    }
    #expect(plan.isUsedUp)
  }

  @Test func onlyTheLargestUserMustLeaveConnectionsFree() {
    var connections = UserConnections(countMax: 3300)
    func fill(_ user: String, upTo count: Int) -> Int {
      (0..<count).count { _ in connections.add(of: user) }
    }
    #expect(fill("noisy", upTo: 4000) == 3201)
    // Beyond the limit, `EvictionPlan` decides.
    #expect(fill("quiet", upTo: 200) == 200)
    for _ in 0..<200 { connections.remove(of: "quiet") }
    connections.remove(of: "noisy")
    #expect(fill("noisy", upTo: 9) == 1)
  }

  @Test func manyLightConnectionsGoBeforeAHeavierOneOfAnotherSource() {
    let connections = held(0..<1, by: "quiet", at: "a") + held(1..<6, by: "noisy", at: "a")
    let ranked = FairShare.rank(connections) { ($0.use.source, $0.id == 0 ? 25 : 10) }
    #expect(ranked.map { $0.connection.id } == [1, 2, 3, 0, 4, 5])
  }
}
