import MartletMember
import MartletPrometheus
import MartletRepair
import MartletServices

extension MemberCollector {
  /// The counters are stored in the data directory, so they survive restarts.
  var repairFamilies: [MetricFamily] {
    let repairs = Damage.Cause.allCases.flatMap { cause in
      member.local.bookkeeper.history.counts[cause, default: 0].labeled(["cause": cause.rawValue])
    }
    let scrubs = member.scrubber.schedule
    return [
      .counter("martlet_repairs_total", repairs)
        .help("Number of repairs that this member has begun, by the cause."),
      .gauge("martlet_repair_in_progress", member.status.integrity.isUntrusted)
        .help("Whether this member is damaged or being repaired, and serves no clients (1 or 0)."),
      .gauge("martlet_scrub_last_timestamp_seconds", scrubs.lastTime)
        .help("End time of the last scrub that found no damage, in seconds since 1970."),
      .counter("martlet_scrub_bytes_total", scrubs.verifiedBytes)
        .help("Bytes verified by scrubs that found no damage."),
    ]
  }
}
