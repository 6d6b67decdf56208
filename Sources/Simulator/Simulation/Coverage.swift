import MartletBase

/// How often a series of runs has reached each named state. A state that none reaches is not tested, although all runs pass.
package struct Coverage: Sendable {
  package private(set) var totals = Simulation.Counts()
  /// The number of runs that have reached each state.
  private var runs = Simulation.Counts()

  package init() {}

  package mutating func add(run counts: Simulation.Counts) {
    totals.add(counts)
    for state in Simulation.Counter.allCases where counts[state] > 0 { runs[state] += 1 }
  }

  /// The states that must be reached, and were not.
  package var missing: [Simulation.Counter] {
    Simulation.Counter.allCases.filter { totals[$0] == 0 }
  }

  /// A table with the rarest state first.
  package var lines: [String] {
    func row(_ runs: String, _ times: String, _ state: String) -> String {
      [runs, times].map { Columns.padded($0, to: 10, .right) + "  " }.joined() + state
    }
    let states = Simulation.Counter.allCases.sorted { runs[$0] < runs[$1] }
    return [row("runs", "times", "state")]
      + states.map { row("\(runs[$0])", "\(totals[$0])", "\($0)") }
  }
}
