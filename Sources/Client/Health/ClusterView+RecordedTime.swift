import MartletBase
import MartletProto

extension ClusterView {
  /// The skew that is tolerated between members.
  private static let leadMillisecondsMax: Int64 = 5000

  /// A clock that was ahead has left a time in the log that no member has reached. While one member is still ahead,
  /// `clockProblems` reports that instead.
  var recordedTimeProblems: [Problem] {
    let reports = members.compactMap(\.report).filter { $0.clock > 0 }
    let recorded = Timestamp(milliseconds: reports.map(\.recordedTime).max() ?? 0)
    // Each report is compared with its own clock, because they are not taken at the same instant.
    let leads = reports.filter { $0.recordedTime > 0 }.map {
      $0.recordedTime - $0.clock / 1_000_000
    }
    guard let lead = leads.min(), lead > Self.leadMillisecondsMax else { return [] }
    let distance = Wording.duration(seconds: UInt64(lead / 1000))
    return [
      Problem(
        .recordedTimeAhead,
        .warning,
        "the recorded time is \(distance) in the future",
        cause: "a leader's clock was ahead, or the members' clocks are behind",
        [
          .init(
            "Check the members' clocks. If they are right, wait until \(recorded). All changes get that "
              + "time until then, so undo and restore them with --rev instead of --at."
          ),
          .init(
            "If that is too long, save a snapshot and restore the cluster from it, which discards the "
              + "recorded times."
          ),
        ]
      )
    ]
  }
}
