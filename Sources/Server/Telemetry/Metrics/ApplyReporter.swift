import CoreMetrics
package import Logging
import MartletBase
import MartletEvents
import MartletPrometheus
package import MartletReplica
import MartletThreads

/// Reports what an `ApplyMeter` measures to the metrics, and logs entries that took long to apply. Used
/// in the replica's turns only.
package final class ApplyReporter {
  static let linesBurst = 20
  static let linesPerSecond = 5

  private struct Kind: Equatable {
    var operation: ReplicatedOperation
    var isSuccess: Bool
  }

  private let metrics: MemberMetrics
  private let logger: Logger
  private let warningNanoseconds: UInt64
  private let rate = LogRateLimiter(burst: linesBurst, perSecond: linesPerSecond)
  /// Few kinds occur, so a search is faster than hashing.
  private var cells: [(kind: Kind, cell: HistogramCell)] = []

  package init(metrics: MemberMetrics, logger: Logger, warningNanoseconds: UInt64) {
    self.metrics = metrics
    self.logger = logger
    self.warningNanoseconds = warningNanoseconds
  }

  /// Makes a meter that reports to this object.
  package func makeMeter() -> ApplyMeter {
    ApplyMeter(clock: { MonotonicTime.now.nanoseconds }, report: note)
  }

  private func note(_ run: ApplyMeter.Run) {
    let kind = Kind(operation: run.operation, isSuccess: run.isSuccess)
    let cell = cells.first { $0.kind == kind }?.cell ?? makeCell(kind)
    cell.observe(Double(run.nanoseconds) / 1e9 / Double(run.count), count: run.count)
    if run.nanoseconds > warningNanoseconds { warn(run) }
  }

  private func makeCell(_ kind: Kind) -> HistogramCell {
    let cell = metrics.registry.histogram(
      metrics.applyDurations,
      [
        MetricLabel("version", "v3"), MetricLabel("op", kind.operation.metricName),
        MetricLabel("success", kind.isSuccess ? "true" : "false"),
      ]
    )
    cells.append((kind, cell))
    return cell
  }

  private func warn(_ run: ApplyMeter.Run) {
    metrics.slowApplies.increment()
    guard let suppressed = rate.admit() else { return }
    var fields: Logger.Metadata = [
      "operation": .string(run.operation.metricName),
      "entries": .stringConvertible(run.count),
      "took": .duration(nanoseconds: run.nanoseconds),
      "expected-duration": .duration(nanoseconds: warningNanoseconds),
    ]
    fields.addSuppressedCount(suppressed)
    logger.log(.slowApply, fields)
  }
}

extension ReplicatedOperation {
  /// The operation's name in etcd's metrics.
  var metricName: String {
    // The cases have the names of the request messages, but begin with a small letter.
    let name = "\(self)"
    return name.prefix(1).uppercased() + name.dropFirst()
  }
}
