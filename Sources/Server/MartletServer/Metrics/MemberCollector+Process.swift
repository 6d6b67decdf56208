import MartletBase
import MartletMember
import MartletPrometheus
import MartletProto
import MartletServices
import MartletTelemetry

// Metrics of the member's progress, memory, crashes and background tasks.
extension MemberCollector {
  func processFamilies() async -> [MetricFamily] {
    let memory: Martletpb.MemoryReport = await process.memory()
    let delays: RecentDurations.Summary = member.metrics.recent.schedulingDelays
    let delaySeconds: Double = Double(delays.totalNanoseconds) / 1e9 / Double(max(delays.count, 1))
    return [
      .gauge("martlet_lagging", member.status.progress.isLagging)
        .help("Whether this member is behind the others, and sends its clients to them (1 or 0)."),
      .gauge("martlet_scheduling_delay_seconds", delaySeconds)
        .help("Mean lateness of a periodic timer within the last minute, in seconds."),
      .gauge("martlet_memory_limit_bytes", memory.limitBytes)
        .help(
          "Memory limit of the cgroup, the machine or --memory-limit-bytes, in bytes; 0 if unknown."
        ),
      .gauge("martlet_memory_anonymous_bytes", memory.anonymousBytes)
        .help("Resident memory that the kernel cannot reclaim, in bytes."),
      .gauge("martlet_memory_mapped_bytes", memory.mappedBytes)
        .help("Resident pages of files, which the kernel can reclaim, in bytes."),
      .gauge("martlet_memory_held_bytes", memory.holders.flatMap { $1.labeled(["holder": $0]) })
        .help("Estimated anonymous memory of the largest holders, in bytes."),
      .counter("martlet_memory_closed_connections_total", memory.closedConnections)
        .help("Number of client connections closed for lack of memory."),
      .gauge("martlet_recent_crashes", process.crashes.recentCount)
        .help("Number of starts within the last hour that followed a crash or a kill."),
      .gauge("martlet_tasks_failing", member.local.tasks.lasting().count)
        .help("Number of background tasks that have been failing for half a minute."),
    ]
  }
}
