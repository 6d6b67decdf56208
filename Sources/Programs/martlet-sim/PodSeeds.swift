import ArgumentParser
import MartletPodSimulation

/// `--pods`: simulates the pods of a StatefulSet.
enum PodSeeds {
  /// Exits with 1 at the first seed that fails.
  static func run(_ seeds: some Collection<UInt64>) throws {
    for seed in seeds {
      let simulation = PodSimulation(seed: seed)
      do {
        try simulation.run()
      } catch {
        for line in simulation.trace.suffix(100) { print(line) }
        print("seed \(seed) FAILS: \(error)")
        throw ExitCode(1)
      }
    }
    print("\(seeds.count) seeds passed")
  }
}
