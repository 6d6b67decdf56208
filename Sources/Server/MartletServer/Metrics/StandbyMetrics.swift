import MartletPrometheus
import MartletProto
import MartletStandby

extension Standby {
  var metricFamilies: [MetricFamily] {
    let report = report
    let applied = report.applied ?? .init()
    let lag = max(0, (report.available?.revision ?? 0) - applied.revision)
    return [
      .gauge("martlet_standby_following", report.failure.isEmpty)
        .help("Whether this standby applies a backup that its primary still writes (1 or 0)."),
      .gauge("martlet_standby_lag_revisions", lag)
        .help("Number of revisions in the backup that this standby has not applied."),
      .gauge("martlet_standby_applied_timestamp_seconds", Double(applied.time) / 1000)
        .help("Time of the latest change that this standby has applied, in seconds since 1970."),
      .gauge("martlet_standby_listed_age_seconds", Double(report.listedMillisecondsAgo) / 1000)
        .help("Time since this standby last listed its backup."),
    ]
  }
}
