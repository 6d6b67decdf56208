import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletLease
import MartletMVCC
import MartletMember
import MartletMembership
import MartletPrometheus
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletRaft
import MartletReplica
import MartletServices
import MartletStorage
import MartletTelemetry
import NIOCore

/// The metrics whose values the member has anyway. They are read at a scrape, so they cost requests nothing.
///
/// Names, types, labels and meanings are those of etcd 3.5 to 3.7, because dashboards and alert rules use them.
/// `Guides/differences.md` lists the exceptions.
struct MemberCollector: Sendable {
  let member: MemberContext
  let loops: LoopTable
  let process: ProcessReporter
  var certificates: CertificateExpiry?
  var settings: SettingFollower?
  var reporter: ClusterReporter?

  /// Stands for the name of a user, a role or a prefix in a label.
  static let hiddenName: String = "(hidden)"
  private static let certificateUsersMax: Int = 1000

  /// A page `forClients` needs no login. While authentication is enabled, it therefore names no user, role or prefix.
  func families(forClients: Bool) async -> [MetricFamily] {
    let hidesNames: Bool = forClients && member.auth.stamp.isEnabled
    let calls = await loops.counters()
    let store: [MetricFamily] = storeFamilies + shortageFamilies(hidingNames: hidesNames)
    let state = serverFamilies + store + watchFamilies + leaseAndAuthFamilies
    let health =
      alarmFamilies + repairFamilies + certificateFamilies + backupFamilies + settingFamilies
    let clientCertificates: MetricFamily = await clientCertificateFamily(hidingNames: hidesNames)
    let limits: [MetricFamily] = limitFamilies(hidingNames: hidesNames)
    return state + health + [clientCertificates] + limits + peerFamilies
      + Self.callFamilies(calls)
      + requestFamilies(calls) + (await processFamilies())
  }

  /// This member's own alarms always have a sample, so that queries can tell no alarm from no data.
  private var alarmFamilies: [MetricFamily] {
    let table = member.status.alarms
    let own = [Etcdserverpb.AlarmType.nospace, .corrupt].map {
      AlarmTable.Alarm(member.memberID, $0)
    }
    let samples = (table.alarms + own.filter { !table.contains($0) }).flatMap {
      table.contains($0).labeled(["alarm_type": "\($0.type)", "server_id": "\($0.memberID)"])
    }
    return [
      .gauge("etcd_debugging_server_alarms", samples)
        .help("Whether an alarm is raised (1 or 0), by its type and the member that it names.")
    ]
  }

  private var certificateFamilies: [MetricFamily] {
    let samples = (certificates?.entries ?? []).flatMap {
      $0.expires.labeled(["subject": $0.subject, "use": $0.use])
    }
    return [
      .gauge("martlet_certificate_expiry_timestamp_seconds", samples)
        .help(
          "Expiry of each certificate that this member presents or trusts, in seconds since 1970."
        )
    ]
  }

  private func clientCertificateFamily(hidingNames: Bool) async -> MetricFamily {
    let now: Int64 = SystemTime.wallNanoseconds / 1_000_000_000
    let notices: [Martletpb.CertificateNotice] = await reporter?.clientCertificates(now: now) ?? []
    var users: Set<String> = []
    let mostUrgent = notices.filter { users.insert($0.user).inserted }
    var states: Set<ClientCertificateState> = []
    let samples = mostUrgent.prefix(Self.certificateUsersMax).flatMap { notice -> [MetricSample] in
      let state = ClientCertificateState(notice, now: now)
      if hidingNames, !states.insert(state).inserted { return [] }
      let user: String = hidingNames ? Self.hiddenName : notice.user
      return notice.expires.labeled(["state": state.rawValue, "user": user])
    }
    return .gauge("martlet_client_certificate_expiry_timestamp_seconds", samples)
      .help(
        "Expiry of each user's most urgent certificate in a managed cluster, in seconds since 1970."
      )
  }

  private var serverFamilies: [MetricFamily] {
    let status = member.status.current
    let own = member.status.memberList[member.memberID]
    return [
      .gauge("etcd_server_has_leader", status.leader != .none)
        .help("Whether this member knows a leader (1 or 0)."),
      .gauge("etcd_server_is_leader", status.role == .leader)
        .help("Whether this member is the leader (1 or 0)."),
      .gauge("etcd_server_is_learner", own?.isLearner == true)
        .help("Whether this member is a learner (1 or 0)."),
      .gauge("martlet_feature_level", member.status.featureLevel.number)
        .help("Feature level of the cluster. Releases that do not support it cannot be members."),
      .gauge("etcd_server_id", 1.labeled(["server_id": "\(member.memberID)"]))
        .help("Always 1; the label is this member's ID in hexadecimal."),
      .gauge("etcd_server_version", 1.labeled(["server_version": Version.etcdCompatible]))
        .help("Always 1; the label is the etcd release that this server is compatible with."),
      .gauge("etcd_cluster_version", 1.labeled(["cluster_version": clusterVersion]))
        .help("Always 1; the label is the version that all members have agreed on."),
      .counter("etcd_server_leader_changes_seen_total", status.leaderChanges)
        .help("Number of leader changes that this member has seen."),
      .gauge("etcd_server_proposals_committed_total", status.committed.rawValue)
        .help("Index of the last committed log entry."),
      .gauge("etcd_server_proposals_applied_total", status.applied.rawValue)
        .help("Index of the last applied log entry."),
      .gauge("etcd_server_quota_backend_bytes", member.quota.bytesMax ?? 0)
        .help("Store size in bytes at which writes are rejected."),
    ]
  }

  /// The version that the members have agreed on, as `major.minor`; empty until they have. Until
  /// then a single-member cluster reports its own version.
  private var clusterVersion: String {
    let members = member.status.memberList
    guard members.clusterVersion.isEmpty, members.members.count == 1 else {
      return members.clusterVersion.split(separator: ".").prefix(2).joined(separator: ".")
    }
    return Version.etcdCompatible.split(separator: ".").prefix(2).joined(separator: ".")
  }

  private var storeFamilies: [MetricFamily] {
    let store = member.store
    let statistics = store.statistics
    // As in `Status`, the memtables count: their content is going to need space in the file.
    let bytesInUse = member.files.storage.bytesInUse
    let fileBytes = max(member.files.base.bytesAllocated, bytesInUse)
    return [
      .gauge("etcd_debugging_mvcc_current_revision", store.currentRevision.rawValue)
        .help("Current revision of the store."),
      .gauge("etcd_debugging_mvcc_compact_revision", store.compactedRevision.rawValue)
        .help("Revision of the last compaction."),
      .gauge("etcd_debugging_mvcc_keys_total", statistics.keys)
        .help("Number of keys, excluding deleted ones."),
      .counter("etcd_mvcc_put_total", statistics.puts)
        .help("Number of keys written."),
      .counter("etcd_mvcc_delete_total", statistics.deletes)
        .help("Number of keys deleted."),
      .counter("etcd_mvcc_range_total", statistics.ranges)
        .help("Number of range reads."),
      .counter("etcd_debugging_mvcc_range_total", statistics.ranges)
        .help("Former name of etcd_mvcc_range_total."),
      .counter("etcd_mvcc_txn_total", statistics.txns)
        .help("Number of transactions that are not read-only."),
      .gauge("etcd_debugging_mvcc_total_put_size_in_bytes", statistics.putBytes)
        .help("Total size of the keys and values written, in bytes."),
      .counter("etcd_debugging_mvcc_db_compaction_keys_total", statistics.compactedKeys)
        .help("Number of key revisions removed by compaction."),
      .gauge("etcd_mvcc_db_total_size_in_bytes", fileBytes)
        .help("Size of the store on disk, in bytes."),
      .gauge("etcd_mvcc_db_total_size_in_use_in_bytes", bytesInUse)
        .help("Approximate size of the store after a defragmentation, in bytes."),
      .gauge("martlet_store_live_bytes", statistics.liveSpace)
        .help("Space used by current keys and values, in bytes."),
      .gauge("martlet_store_history_bytes", statistics.historySpace)
        .help("Space used by previous values since the last compaction, in bytes."),
      .gauge("martlet_store_quota_used_bytes", member.quota.bytesUsed)
        .help("Space that counts towards the quota, in bytes; without history in the mode space."),
      .gauge("martlet_store_memory_used_bytes", member.quota.memory.bytesUsed)
        .help("Memory of keys and leases, in bytes; without history in the mode space."),
      .gauge("martlet_store_memory_max_bytes", member.quota.memory.bytesMax)
        .help("Memory of keys and leases at which writes are rejected, in bytes; 0 if unlimited."),
      .gauge("martlet_store_hidden_revisions", member.files.base.hiddenCount)
        .help("Number of compacted revisions that wait to be erased from the store's file."),
      .gauge("martlet_store_format", LMDBStorage.formatVersion)
        .help("Format of the store's file, which is always 4."),
      .gauge("martlet_store_encrypted", member.files.base.isEncrypted ? 1 : 0)
        .help("Whether the store's file is encrypted."),
      .gauge("martlet_store_compression_ratio", member.files.base.compressionRatio)
        .help("Space used by keys and values, divided by what they would use without compression."),
      .gauge("etcd_mvcc_db_open_read_transactions", member.files.base.openReads)
        .help("Number of open read transactions on the store's file."),
      .histogram("etcd_snap_fsync_duration_seconds", member.metrics.commitDurations.current)
        .help("Same as etcd_disk_backend_commit_duration_seconds."),
    ]
  }

  /// Details of the space usage, while most of the quota is used.
  private func shortageFamilies(hidingNames: Bool) -> [MetricFamily] {
    guard let shortage = member.space.shortage else { return [] }
    let prefixes = (hidingNames ? [] : shortage.prefixes).flatMap { space in
      let prefix = String(decoding: space.prefix, as: UTF8.self)
      return space.live.labeled(["kind": "live", "prefix": prefix])
        + space.history.labeled(["kind": "history", "prefix": prefix])
    }
    let usage = MetricFamily.gauge("martlet_store_prefix_bytes", prefixes)
      .help("Space used by the largest prefixes; only while most of the quota is used.")
    guard let revision = shortage.compactTo else { return [usage] }
    return [
      usage,
      .gauge("martlet_store_compact_to_revision", revision.rawValue)
        .help(
          "Revision to compact to in order to free space; only while most of the quota is used."
        ),
    ]
  }

  private var watchFamilies: [MetricFamily] {
    let watches = member.watchStatistics
    return [
      .gauge("etcd_debugging_mvcc_watcher_total", watches.watchers)
        .help("Number of watches."),
      .gauge("etcd_debugging_mvcc_watch_stream_total", watches.streams)
        .help("Number of open watch streams."),
      .gauge("etcd_debugging_mvcc_slow_watcher_total", watches.slowWatchers)
        .help("Number of watches that are catching up from the store's history."),
      .counter("etcd_debugging_mvcc_events_total", watches.eventsTotal)
        .help("Number of events sent, counted once for each watch."),
      .gauge("etcd_debugging_mvcc_pending_events_total", watches.pendingEvents)
        .help("Number of events waiting for an event loop."),
    ]
  }

  private var leaseAndAuthFamilies: [MetricFamily] {
    let leases = member.leases.statistics
    return [
      .gauge("etcd_debugging_auth_revision", member.auth.revision)
        .help("Number of changes to users, roles and permissions."),
      .counter("etcd_debugging_lease_granted_total", leases.granted)
        .help("Number of leases granted."),
      .counter("etcd_debugging_lease_revoked_total", leases.revoked)
        .help("Number of leases revoked, including expired ones."),
      .counter("etcd_debugging_lease_renewed_total", leases.renewed)
        .help("Number of lease renewals by this member as the leader."),
      .counter("etcd_debugging_server_lease_expired_total", leases.expired)
        .help("Number of leases that expired."),
      .histogram("etcd_debugging_lease_ttl_total", leases.timesToLive)
        .help("TTLs of granted leases, in seconds."),
    ]
  }

  private static func callFamilies(_ counters: RPCCounters) -> [MetricFamily] {
    let methods = counters.methods.map { (counters: $0, labels: labels(of: $0)) }
    func count(_ value: KeyPath<MethodCounters, UInt64>) -> [MetricSample] {
      methods.map { MetricSample(.number(Double($0.counters[keyPath: value])), $0.labels) }
    }
    let handled = methods.flatMap { method in
      RPCCode.allCases.compactMap { code -> MetricSample? in
        let count = method.counters.handled[Int(code.rawValue)]
        // The sample for OK exists from the start, because queries for the rate of errors divide by it.
        guard count > 0 || code == .ok else { return nil }
        return MetricSample(
          .number(Double(count)),
          method.labels + [MetricLabel("grpc_code", code.name)]
        )
      }
    }
    let durations = methods.compactMap { method in
      method.counters.latency.map { MetricSample(.histogram($0), method.labels) }
    }
    return [
      .counter("grpc_server_started_total", count(\.started))
        .help("Number of calls started."),
      .counter("grpc_server_handled_total", handled)
        .help("Number of calls completed, by status code."),
      .counter("grpc_server_msg_received_total", count(\.messagesReceived))
        .help("Number of gRPC messages received."),
      .counter("grpc_server_msg_sent_total", count(\.messagesSent))
        .help("Number of gRPC messages sent."),
      .histogram("grpc_server_handling_seconds", durations)
        .help("Duration of calls from the first header; only with --metrics=extensive."),
      .counter("etcd_server_client_requests_total", clientRequests(counters.clients))
        .help("Number of calls, by type and by the API version that the client reports."),
      .counter("etcd_network_client_grpc_received_bytes_total", counters.bytesReceived)
        .help("Bytes of gRPC messages received from clients."),
      .counter("etcd_network_client_grpc_sent_bytes_total", counters.bytesSent)
        .help("Bytes of gRPC messages sent to clients."),
    ]
  }

  private static func clientRequests(_ clients: [ClientCounters]) -> [MetricSample] {
    clients.flatMap { client in
      [("unary", client.unaryCalls), ("stream", client.streamCalls)].flatMap { type, count in
        count > 0 ? count.labeled(["client_api_version": client.version, "type": type]) : []
      }
    }
  }

  private static func labels(of method: MethodCounters) -> [MetricLabel] {
    let parts = method.path.split(separator: "/").map(String.init)
    let type =
      switch (method.requestStreaming, method.responseStreaming) {
      case (false, false): "unary"
      case (true, false): "client_stream"
      case (false, true): "server_stream"
      case (true, true): "bidi_stream"
      }
    return [
      MetricLabel("grpc_service", parts.first ?? ""), MetricLabel("grpc_method", parts.last ?? ""),
      MetricLabel("grpc_type", type),
    ]
  }
}
