import MartletSimulation
import Testing

struct LimitSimulationTests {
  /// One seed in five sets limits. Those from 3 in steps of 20 have users, and those from 23 in steps of 30 compact for space.
  @Test(
    arguments: [
      (Simulation.Counter.limitRejections, 3, 5), (.leaseRejections, 3, 20),
      (.prefixCompactions, 23, 30),
    ] as [(Simulation.Counter, UInt64, Int)]
  )
  func limitsTakeEffect(count: Simulation.Counter, first: UInt64, step: Int) throws {
    let hasEffect = try stride(from: first, to: .max, by: step).prefix(12).contains { seed in
      let simulation = try Simulation(seed: seed, broken: nil)
      try simulation.run()
      return simulation.counts[count] > 0
    }
    #expect(hasEffect)
  }
}
