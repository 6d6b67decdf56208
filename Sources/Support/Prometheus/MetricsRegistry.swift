import MartletBase
import Synchronization

/// The metrics of one member, or of the whole process. Code updates their cells directly. Any thread may use the
/// registry.
package final class MetricsRegistry: Sendable {
  /// The most sets of labels that one metric may have. Further ones share one cell, whose only label is
  /// `overflow="true"`, so that labels with values from outside cannot use up the memory.
  package static let cellsPerMetricMax = 1000
  /// The most metrics. Cells of further metrics can be written to, but are not shown.
  package static let metricsMax = 2000

  private struct Metric {
    var definition: MetricDefinition
    var cells: [[MetricLabel]: Cell] = [:]
  }

  private enum Cell {
    case counter(CounterCell)
    case sum(SumCell)
    case gauge(GaugeCell)
    case histogram(HistogramCell)

    var object: AnyObject {
      switch self {
      case .counter(let cell): cell
      case .sum(let cell): cell
      case .gauge(let cell): cell
      case .histogram(let cell): cell
      }
    }

    var value: MetricSample.Value {
      switch self {
      case .counter(let cell): .number(Double(cell.value))
      case .sum(let cell): .number(cell.value)
      case .gauge(let cell): .number(cell.value)
      case .histogram(let cell): .histogram(cell.current)
      }
    }
  }

  private struct State {
    var metrics: [String: Metric] = [:]
  }

  private let state = Mutex(State())

  package init() {}

  /// Sets the help text, type and bounds of metrics before they are first used. A name that already
  /// exists keeps its definition.
  package func define(_ definitions: [MetricDefinition]) {
    state.withLock { state in
      for definition in definitions where state.metrics[definition.name] == nil {
        state.metrics[definition.name] = Metric(definition: definition)
      }
    }
  }

  package func counter(_ name: String, _ labels: [MetricLabel] = []) -> CounterCell {
    let found = cell(MetricDefinition(name, .counter, ""), labels) { _ in .counter(CounterCell()) }
    guard case .counter(let cell) = found else { return CounterCell() }
    return cell
  }

  package func sum(_ name: String, _ labels: [MetricLabel] = []) -> SumCell {
    let found = cell(MetricDefinition(name, .counter, ""), labels) { _ in .sum(SumCell()) }
    guard case .sum(let cell) = found else { return SumCell() }
    return cell
  }

  package func gauge(_ name: String, _ labels: [MetricLabel] = []) -> GaugeCell {
    let found = cell(MetricDefinition(name, .gauge, ""), labels) { _ in .gauge(GaugeCell()) }
    guard case .gauge(let cell) = found else { return GaugeCell() }
    return cell
  }

  /// `bounds` are used only when the metric is new. A metric that exists keeps its own.
  package func histogram(
    _ name: String,
    _ labels: [MetricLabel] = [],
    bounds: [Double] = .callSeconds
  ) -> HistogramCell {
    let definition = MetricDefinition(name, .histogram, "", bounds: bounds)
    let found = cell(definition, labels) { .histogram(HistogramCell(bounds: $0.bounds)) }
    guard case .histogram(let cell) = found else { return HistogramCell(bounds: bounds) }
    return cell
  }

  /// Returns the cell for a name and labels, and makes it when it does not exist. When the name belongs
  /// to a metric of another type, the returned cell can be written to, but is not shown.
  private func cell(
    _ definition: MetricDefinition,
    _ labels: [MetricLabel],
    _ make: (MetricDefinition) -> Cell
  ) -> Cell {
    var key = labels.sorted()
    return state.withLock { state in
      var metric = state.metrics[definition.name] ?? Metric(definition: definition)
      guard metric.definition.kind == definition.kind else { return make(definition) }
      if let cell = metric.cells[key] { return cell }
      if metric.cells.count >= Self.cellsPerMetricMax {
        key = [MetricLabel("overflow", "true")]
        if let cell = metric.cells[key] { return cell }
      }
      let cell = make(metric.definition)
      metric.cells[key] = cell
      if state.metrics[definition.name] != nil || state.metrics.count < Self.metricsMax {
        state.metrics[definition.name] = metric
      }
      return cell
    }
  }

  /// Removes a cell, which is then no longer shown. The next request for its name and labels makes a
  /// new one.
  package func remove(_ cell: AnyObject) {
    state.withLock { state in
      for (name, metric) in state.metrics {
        guard let key = metric.cells.first(where: { $0.value.object === cell })?.key else {
          continue
        }
        state.metrics[name]?.cells[key] = nil
        return
      }
    }
  }

  /// Reads all metrics. One that was defined but never used has no samples.
  package func gather() -> [MetricFamily] {
    state.withLock { $0.metrics }.values.map { metric in
      MetricFamily(
        metric.definition,
        metric.cells.sorted { $0.key.lexicographicallyPrecedes($1.key) }
          .map { MetricSample($0.value.value, $0.key) }
      )
    }
  }
}
