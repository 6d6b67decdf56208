import MartletBase
import MartletClient
package import MartletJSON
import MartletProto

// The assessment for programs. IDs are hexadecimal strings, and a field is absent when its value is unknown.
extension Assessment {
  package var json: JSONValue {
    [
      "health": .string(health.rawValue), "verdict": .string(verdict),
      "has_quorum": hasQuorum.map { .bool($0) },
      "cluster_id": cluster.map { Self.hex($0.clusterID) },
      "revision": cluster.map { .integer($0.revision) },
      "feature_level": cluster.flatMap { $0.featureLevel == 0 ? nil : .integer($0.featureLevel) },
      "members": .array(cluster.map { view in view.members.map { Self.json($0, view) } } ?? []),
      "alarms": .array((cluster?.alarms ?? []).map(Self.json)),
      "backup": cluster?.uploader.map { Self.json($0.report) },
      "standby": cluster?.standby.map { Self.json($0) },
      "client_certificate": certificate.map {
        ["file": Self.text($0.file), "expires": .integer($0.record.expires)]
      },
      "endpoints": .array(endpoints.map(Self.json)), "problems": .array(problems.map(Self.json)),
    ]
  }

  private static func hex(_ id: UInt64) -> JSONValue { .string(String(id, radix: 16)) }

  private static func text(_ text: String) -> JSONValue? { text.isEmpty ? nil : .string(text) }

  private static func json(_ member: MemberHealth, _ cluster: ClusterView) -> JSONValue {
    let isDown = member.state == .down
    return [
      "id": hex(member.id), "name": .string(member.name),
      "role": .string(cluster.roleText(of: member)), "state": .string(member.state.rawValue),
      "down_seconds": isDown ? member.downSeconds.map { .integer($0) } : nil,
      "failure": text(member.failure),
      "failure_kind": member.fault.map { .string($0.kind.rawValue) },
      "version": text(member.version),
      "peer_urls": .strings(member.peerURLs), "client_urls": .strings(member.clientURLs),
      "report": member.report.map(json),
    ]
  }

  private static func json(_ report: Martletpb.MemberReport) -> JSONValue {
    [
      "raft_term": .integer(report.raftTerm), "applied_index": .integer(report.appliedIndex),
      "db_bytes": .integer(report.dbBytes), "quota_bytes_used": .integer(report.dbBytesInUse),
      "quota_bytes": report.quotaBytes > 0 ? .integer(report.quotaBytes) : nil,
      "disk_free_bytes": report.diskFreeBytes >= 0 ? .integer(report.diskFreeBytes) : nil,
      "disk_failure": text(report.diskFailure), "is_repairing": .bool(report.isRepairing),
      "has_diverged": .bool(report.divergence != nil),
      "leader_priority": .integer(report.leaderPriority),
      "data_dir": text(report.dataDirectory), "certificates": .array(report.certificates.map(json)),
      "backup": report.backup.map { json($0) }, "operations": .array(report.operations.map(json)),
      "memory": report.memory.map { json($0) }, "space": report.space.map { json($0) },
      "recent_crashes": report.memory.map { _ in .integer(report.recentCrashes) },
      "progress": report.progress.map { json($0) },
    ]
  }

  private static func json(_ progress: Martletpb.ProgressReport) -> JSONValue {
    let links: [JSONValue] = progress.links.map {
      [
        "member_id": hex($0.memberID), "round_trips": $0.roundTrips.map { json($0) },
        "failure": text($0.failure),
      ]
    }
    return [
      "readiness": .string(progress.readiness), "has_read": .bool(progress.hasRead),
      "syncs": progress.syncs.map { json($0) },
      "scheduling_delays": progress.schedulingDelays.map { json($0) },
      "timeouts": .integer(progress.timeouts), "links": .array(links),
    ]
  }

  private static func json(_ timings: Martletpb.Timings) -> JSONValue {
    [
      "count": .integer(timings.count), "total_microseconds": .integer(timings.totalMicroseconds),
      "max_microseconds": .integer(timings.maxMicroseconds),
      "slow_count": .integer(timings.slowCount),
      "slow_microseconds": .integer(timings.slowMicroseconds),
    ]
  }

  private static func json(_ space: Martletpb.SpaceReport) -> JSONValue {
    [
      "live_bytes": .integer(space.liveBytes), "history_bytes": .integer(space.historyBytes),
      "live_memory_bytes": .integer(space.liveMemoryBytes),
      "history_memory_bytes": .integer(space.historyMemoryBytes),
      "memory_bytes_used": .integer(space.memoryBytesUsed),
      "memory_bytes_max": space.memoryBytesMax > 0 ? .integer(space.memoryBytesMax) : nil,
      "is_memory_full": .bool(space.isMemoryFull),
    ]
  }

  private static func json(_ memory: Martletpb.MemoryReport) -> JSONValue {
    [
      "limit_bytes": memory.limitBytes > 0 ? .integer(memory.limitBytes) : nil,
      "anonymous_bytes": .integer(memory.anonymousBytes),
      "mapped_bytes": .integer(memory.mappedBytes),
      "held_bytes": .object(memory.holders.map { ($0.name, .integer($0.bytes)) }),
      "closed_connections": .integer(memory.closedConnections),
    ]
  }

  private static func json(_ operation: Martletpb.OperationReport) -> JSONValue {
    [
      "kind": .string(operation.kind), "percent": .integer(operation.percent),
      "seconds": .integer(operation.seconds),
    ]
  }

  private static func json(_ backup: Martletpb.BackupReport) -> JSONValue {
    [
      "url": .string(backup.url), "is_uploading": .bool(backup.isUploading),
      "earliest": backup.earliest.map { json($0) }, "latest": backup.latest.map { json($0) },
      "verified": backup.verification.flatMap { json($0) },
      "verification_failed": backup.verification.map { .bool($0.failures > 0) },
      "doubt": text(backup.verification?.doubt ?? ""),
      "lag_milliseconds": backup.isUploading ? .integer(backup.lagMilliseconds) : nil,
      "failure": text(backup.failure), "needs_base": .bool(backup.needsBase),
      "held_bytes": .integer(backup.heldBytes), "held_bytes_max": .integer(backup.heldBytesMax),
      "key_fingerprint": backup.keyText.map { .string($0) },
    ]
  }

  private static func json(_ verification: Martletpb.VerificationReport) -> JSONValue? {
    guard let last = verification.last, let position = last.position else { return nil }
    return [
      "index": .integer(position.index), "revision": .integer(position.revision),
      "time": .string(position.timeText),
      "age_milliseconds": .integer(verification.ageMilliseconds),
      "is_rebuilt": .bool(last.limitation.isEmpty),
    ]
  }

  private static func json(_ standby: Martletpb.StandbyReport) -> JSONValue {
    [
      "url": .string(standby.url), "applied": standby.applied.map { json($0) },
      "available": standby.available.map { json($0) },
      "listed_milliseconds_ago": .integer(standby.listedMillisecondsAgo),
      "failure": text(standby.failure),
    ]
  }

  private static func json(_ position: Martletpb.StreamPosition) -> JSONValue {
    [
      "index": .integer(position.index), "revision": .integer(position.revision),
      "time": .string(position.timeText),
    ]
  }

  private static func json(_ certificate: Martletpb.CertificateReport) -> JSONValue {
    [
      "use": .string(certificate.use), "file": .string(certificate.file),
      "expires": .integer(certificate.expires), "renews_itself": .bool(certificate.renewsItself),
    ]
  }

  private static func json(_ alarm: Etcdserverpb.AlarmMember) -> JSONValue {
    ["member_id": hex(alarm.memberID), "alarm": .string(alarm.alarm.description)]
  }

  private static func json(_ result: EndpointResult) -> JSONValue {
    [
      "endpoint": .string(result.endpoint), "member_id": result.view.map { hex($0.observerID) },
      "failure": result.failure().map { .string($0) },
    ]
  }

  package static func json(_ problem: Problem) -> JSONValue {
    let steps = problem.steps.map { step -> JSONValue in
      ["text": .string(step.text), "command": step.command.map { .string($0) }]
    }
    return [
      "code": .string(problem.code.rawValue),
      "severity": .string(problem.severity.rawValue), "summary": .string(problem.summary),
      "cause": text(problem.cause), "steps": .array(steps),
    ]
  }
}
