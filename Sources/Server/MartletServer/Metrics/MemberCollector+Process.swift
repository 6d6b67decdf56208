import MartletMember
import MartletPrometheus
import MartletProto
import MartletServices

// Metrics of the member's memory, crashes and background tasks.
extension MemberCollector {
  func processFamilies() async -> [MetricFamily] {
    let memory: Martletpb.MemoryReport = await process.memory()
    return [
      .gauge("martlet_memory_limit_bytes", memory.limitBytes)
        .help("Memory limit of the cgroup or the machine at the start, in bytes; 0 if unknown."),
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
