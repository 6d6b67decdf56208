import CoreMetrics
import MartletPrometheus

/// The metrics that a member records when something happens. They are instruments of swift-metrics in a
/// registry of the member's own, because a program that embeds a member may have bootstrapped swift-metrics
/// for itself, and because two members of one process must not mix. Values that are counted anyway are
/// collected when the metrics are scraped (`MemberCollector`).
///
/// Any thread may use the instruments.
final class MemberMetrics: Sendable {
  let registry: MetricsRegistry

  let logSyncs: Timer
  let logWrites: Timer
  let logBytesWritten: Meter
  let commits: Timer
  let defragments: Timer
  let defragmentsInFlight: Meter
  let snapshots: Timer
  let hashes: Timer
  let revisionHashes: Timer
  let compactionPauses: Recorder
  let indexCompactionPauses: Recorder
  let compactions: Recorder
  let lastCompaction: Gauge
  let healthSuccesses: Counter
  let healthFailures: Counter
  let slowApplies: Counter
  let readIndexesFailed: Counter
  let readIndexesSlow: Counter
  /// This one and the next three stay at 0 in a cluster of one member.
  let heartbeatSendFailures: Counter
  let learnerPromotions: Counter
  let snapshotsBeingApplied: Meter
  let snapshotFileSyncs: Timer
  let rangeTimes: RangeTimes

  init(_ configuration: ServerConfiguration = ServerConfiguration()) {
    let registry = MetricsRegistry()
    registry.define(MetricCatalog.instruments)
    self.registry = registry
    let make = InstrumentMaker(factory: PrometheusFactory(registry))
    logSyncs = make.timer(MetricCatalog.logSyncDuration)
    logWrites = make.timer(MetricCatalog.logWriteDuration)
    logBytesWritten = make.meter(MetricCatalog.logBytesWritten)
    commits = make.timer(MetricCatalog.commitDuration)
    defragments = make.timer(MetricCatalog.defragmentDuration)
    defragmentsInFlight = make.meter(MetricCatalog.defragmentsInFlight)
    snapshots = make.timer(MetricCatalog.snapshotDuration)
    hashes = make.timer(MetricCatalog.hashDuration)
    revisionHashes = make.timer(MetricCatalog.revisionHashDuration)
    compactionPauses = make.recorder(MetricCatalog.compactionPause)
    indexCompactionPauses = make.recorder(MetricCatalog.indexCompactionPause)
    compactions = make.recorder(MetricCatalog.compactionDuration)
    lastCompaction = make.gauge(MetricCatalog.lastCompaction)
    healthSuccesses = make.counter(MetricCatalog.healthSuccesses)
    healthFailures = make.counter(MetricCatalog.healthFailures)
    slowApplies = make.counter(MetricCatalog.slowApplies)
    readIndexesFailed = make.counter(MetricCatalog.readIndexesFailed)
    readIndexesSlow = make.counter(MetricCatalog.readIndexesSlow)
    heartbeatSendFailures = make.counter(MetricCatalog.heartbeatSendFailures)
    learnerPromotions = make.counter(MetricCatalog.learnerPromotions)
    snapshotsBeingApplied = make.meter(MetricCatalog.snapshotsBeingApplied)
    snapshotFileSyncs = make.timer(MetricCatalog.snapshotFileSyncs)
    rangeTimes = RangeTimes(registry, measuresAll: configuration.metrics == "extensive")
    show(featureGates: configuration.featureGates)
  }

  func note(_ note: ReplicaThread.Note) {
    switch note {
    case .lateHeartbeats: heartbeatSendFailures.increment()
    case .snapshotTaken: snapshotsBeingApplied.set(1)
    case .snapshotInstalled: snapshotsBeingApplied.set(0)
    case .learnerPromoted: learnerPromotions.increment()
    case .diskFull: break
    }
  }

  /// Runs a defragmentation, which counts as in flight meanwhile, and records how long it took if it
  /// succeeds.
  func measureDefragment<Failure: Error>(
    _ body: () throws(Failure) -> Void
  ) throws(Failure) {
    defragmentsInFlight.increment()
    defer { defragmentsInFlight.decrement() }
    try Self.measure(defragments, body)
  }

  /// Runs `body` and records in `timer` how long it took, unless it throws.
  static func measure<Result, Failure: Error>(
    _ timer: Timer,
    _ body: () throws(Failure) -> Result
  ) throws(Failure) -> Result {
    let start = MonotonicTime.now
    let result = try body()
    timer.recordNanoseconds(since: start)
    return result
  }
}

/// Makes instruments for metrics that are defined in the registry.
private struct InstrumentMaker {
  let factory: PrometheusFactory

  func timer(_ definition: MetricDefinition) -> Timer {
    Timer(label: definition.name, factory: factory)
  }

  func meter(_ definition: MetricDefinition) -> Meter {
    Meter(label: definition.name, factory: factory)
  }

  func counter(_ definition: MetricDefinition) -> Counter {
    Counter(label: definition.name, factory: factory)
  }

  func gauge(_ definition: MetricDefinition) -> Gauge {
    Gauge(label: definition.name, factory: factory)
  }

  func recorder(_ definition: MetricDefinition) -> Recorder {
    Recorder(label: definition.name, aggregate: true, factory: factory)
  }
}

extension Timer {
  func recordNanoseconds(since start: MonotonicTime) {
    recordNanoseconds(Int64(clamping: MonotonicTime.now.nanoseconds(since: start)))
  }
}

extension Recorder {
  func recordMilliseconds(since start: MonotonicTime) {
    record(Double(MonotonicTime.now.nanoseconds(since: start)) / 1e6)
  }
}
