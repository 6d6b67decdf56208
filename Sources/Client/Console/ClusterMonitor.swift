import MartletClient
import MartletProto
import MartletRPC
import Synchronization

/// Asks the members how they are, again and again, and remembers the rates of the last minutes. Thread-safe.
final class ClusterMonitor: Sendable {
  /// An endpoint's response.
  struct Reading {
    var endpoint: String
    var status: Maintenance.Status
    /// The response time.
    var answerTime: Duration
    var time: ContinuousClock.Instant
    /// Nil when the member does not serve /metrics here.
    var metrics: ScrapedMetrics?
  }

  /// A member's rates per second between two readings. Nil where the member does not report them.
  struct Rates {
    var writes: Double?
    var reads: Double?
    /// The mean time that a sync of its log took, in milliseconds.
    var syncMilliseconds: Double?
  }

  /// The state of the cluster at one moment.
  struct Report {
    var members: [Cluster.Member] = []
    var readings: [MemberID: Reading] = [:]
    var alarms: [Maintenance.Alarm] = []
    /// Why the members could not be listed; nil when they were.
    var failure: ConsoleFailure?
  }

  private struct State {
    var report: Report?
    /// The latest last.
    var history: [(time: ContinuousClock.Instant, rates: [MemberID: Rates])] = []
    var lastQuestion = ContinuousClock().now
  }

  private let client: Client
  /// Calls each member at the addresses that it publishes, besides the given ones.
  private let direct: Client
  private let pages: MemberPages
  private let given: [String]
  private let state = Mutex(State())

  static let interval = Duration.seconds(2)
  /// Ten minutes.
  static let historyMax = 300
  private static let patience = Duration.milliseconds(1500)
  /// When no page has asked for so long, the members are left alone.
  private static let idleMax = Duration.seconds(900)

  init(_ client: Client, direct: Client) {
    self.client = client
    self.direct = direct
    given = client.endpoints
    pages = MemberPages(as: client)
  }

  /// Asks until the task is cancelled.
  func run() async {
    while !Task.isCancelled {
      let idle = state.withLock { $0.lastQuestion }.duration(to: ContinuousClock().now)
      if idle < Self.idleMax { _ = await ask() }
      try? await Task.sleep(for: Self.interval)
    }
  }

  /// The latest report, and the rates of the last minutes.
  func report() async -> (
    report: Report, history: [(time: ContinuousClock.Instant, rates: [MemberID: Rates])]
  ) {
    let (known, history) = state.withLock { state in
      state.lastQuestion = ContinuousClock().now
      return (state.report, state.history)
    }
    if let known { return (known, history) }
    return (await ask(), history)
  }

  /// Forgets the report, so that the next one shows what was changed.
  func forget() {
    state.withLock { $0.report = nil }
  }

  private func ask() async -> Report {
    var report = Report()
    do throws(ClientError) {
      // Not linearizable, so that it works without a leader.
      report.members = try await client.cluster.withDeadline(Self.patience)
        .members(isLinearizable: false).members
      let advertised: [String] = client.usable(advertised: report.members.flatMap(\.clientURLs))
      try direct.setEndpoints(given + advertised)
    } catch {
      report.failure = ConsoleFailure(any: error)
    }
    await withTaskGroup(of: Reading?.self) { group in
      for endpoint in direct.endpoints { group.addTask { await self.read(endpoint) } }
      for await reading in group {
        // A member may be reached at several addresses. The quickest is the first here.
        guard let reading, report.readings[reading.status.header.memberID] == nil else { continue }
        report.readings[reading.status.header.memberID] = reading
      }
    }
    // Members write an entry to their logs for the question, so it is asked only when one of them says that there is
    // an alarm.
    let errors = report.readings.values.flatMap { $0.status.errors }
    if errors.contains(where: { Etcdserverpb.AlarmMember(statusError: $0) != nil }) {
      let maintenance = client.maintenance.withDeadline(Self.patience)
      report.alarms = (try? await maintenance.alarms()) ?? []
    }
    record(report)
    return report
  }

  private func read(_ endpoint: String) async -> Reading? {
    let clock = ContinuousClock()
    let start = clock.now
    let maintenance = direct.maintenance.withDeadline(Self.patience)
    guard let status = try? await maintenance.status(of: endpoint) else { return nil }
    let answerTime = start.duration(to: clock.now)
    let page = try? await pages.read("/metrics", of: endpoint, timeout: Self.patience)
    return Reading(
      endpoint: endpoint,
      status: status,
      answerTime: answerTime,
      time: clock.now,
      metrics: page.map { ScrapedMetrics($0) }
    )
  }

  private func record(_ report: Report) {
    state.withLock { state in
      let before = state.report?.readings ?? [:]
      state.report = report
      let rates = report.readings.compactMapValues { reading in
        before[reading.status.header.memberID].map { Self.rates($0, reading) }
      }
      state.history.append((ContinuousClock().now, rates))
      if state.history.count > Self.historyMax { state.history.removeFirst() }
    }
  }

  static func rates(_ old: Reading, _ new: Reading) -> Rates {
    let seconds = old.time.duration(to: new.time) / .seconds(1)
    // The figures of a member that has restarted begin at 0 again.
    guard let before = old.metrics, let now = new.metrics, seconds > 0, now.writes >= before.writes,
      now.reads >= before.reads, now.syncs >= before.syncs
    else { return Rates() }
    let syncs = now.syncs - before.syncs
    return Rates(
      writes: (now.writes - before.writes) / seconds,
      reads: (now.reads - before.reads) / seconds,
      syncMilliseconds: syncs > 0 ? (now.syncSeconds - before.syncSeconds) / syncs * 1000 : nil
    )
  }
}
