import MartletSimulation
import Testing

struct LimitSimulationTests {
  /// One seed in five sets limits.
  @Test func limitsRejectWrites() throws {
    let seeds = stride(from: 3 as UInt64, to: 60, by: 5)
    let rejects = try seeds.contains { seed in
      let simulation = try Simulation(seed: seed, broken: nil)
      try simulation.run()
      return simulation.counts[.limitRejections] > 0
    }
    #expect(rejects)
  }
}
