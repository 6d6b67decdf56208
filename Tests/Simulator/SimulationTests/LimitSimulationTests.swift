import MartletSimulation
import Testing

struct LimitSimulationTests {
  /// One seed in five sets limits, and those from 3 in steps of 20 have users too.
  @Test func limitsRejectWritesAndLeasesAndCompactPrefixes() throws {
    var missing: [Simulation.Counter] = [.limitRejections, .leaseRejections, .prefixCompactions]
    for seed in stride(from: 3 as UInt64, to: 400, by: 20) where !missing.isEmpty {
      let simulation = try Simulation(seed: seed, broken: nil)
      try simulation.run()
      missing.removeAll { simulation.counts[$0] > 0 }
    }
    #expect(missing == [])
  }
}
