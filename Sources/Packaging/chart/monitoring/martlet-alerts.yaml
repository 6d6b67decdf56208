# Prometheus alert rules for Martlet. They expect one scrape job per cluster, whose name contains "martlet" or "etcd".
# The annotation `runbook` names the section of the manual (Sources/Guides) that has the remedy.
groups:
  - name: martlet-availability
    rules:
      - alert: MartletMemberDown
        expr: up{job=~".*(martlet|etcd).*"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond to scrapes."
          description: Run `martletctl status` to see how many more failures the cluster tolerates.
          runbook: problem-reference.md#member-down
      - alert: MartletClusterDown
        expr: max by (job) (up{job=~".*(martlet|etcd).*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member of {{ $labels.job }} responds to scrapes."
          description: Check the members' processes, and the network between them and Prometheus.
          runbook: problem-reference.md#endpoint-unreachable
      # A standby never has a leader.
      - alert: MartletNoLeader
        expr: etcd_server_has_leader == 0 unless martlet_standby_following
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader."
          description: The member is cut off, or the cluster has lost its quorum. Run `martletctl status`.
          runbook: problem-reference.md#quorum-lost
      - alert: MartletPeerUnreachable
        expr: max by (job, Remote) (etcd_network_active_peers == bool 0 unless on (job, instance) martlet_standby_following) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.Remote }} of {{ $labels.job }} is not connected to all of its peers."
          description: The member is down, or its peer port is unreachable. Run `martletctl status` with all endpoints.
          runbook: problem-reference.md#peer-link-broken
      - alert: MartletFrequentLeaderChanges
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total[15m])) > 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }} had {{ printf "%.0f" $value }} leader changes in 15 minutes.'
          description: Check the disks, the CPU load and the network between the members.
          runbook: troubleshooting.md#no-leader
      - alert: MartletProposalsFailing
        expr: rate(etcd_server_proposals_failed_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Writes keep failing on {{ $labels.instance }}."
          description: Run `martletctl status`, and check the member's log.
          runbook: troubleshooting.md#no-leader
      - alert: MartletProposalsPending
        expr: etcd_server_proposals_pending > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} writes are waiting on {{ $labels.instance }}."
          description: The cluster is overloaded, or a disk is slow.
          runbook: troubleshooting.md#slow-requests
      - alert: MartletSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of log syncs on {{ $labels.instance }} is {{ humanizeDuration $value }}."
          description: Slow syncs delay writes and cause leader changes. Give the log a faster or a dedicated disk.
          runbook: problem-reference.md#disk-slow
      - alert: MartletSlowNetwork
        expr: histogram_quantile(0.85, rate(etcd_network_peer_round_trip_time_seconds_bucket[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Many round trips from {{ $labels.instance }} to member {{ $labels.To }} take {{ humanizeDuration $value }} or more."
          description: Check the network between them for delay, loss and saturation.
          runbook: problem-reference.md#network-slow
      - alert: MartletProcessStarved
        expr: martlet_scheduling_delay_seconds > 0.02
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The timers of {{ $labels.instance }} run {{ humanizeDuration $value }} late on average."
          description: Raise its CPU limit, or remove other load from its machine. Check for swapping.
          runbook: problem-reference.md#process-starved
      - alert: MartletMemberBehind
        expr: martlet_lagging == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not keep up, and sends its clients to the other members."
          description: "`martletctl status` shows the cause. Stop no other member meanwhile."
          runbook: problem-reference.md#member-behind
      # Every process has these two metrics; the last one selects Martlet.
      - alert: MartletFileDescriptorsLow
        expr: process_open_fds / process_max_fds > 0.8 and martlet_feature_level
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ humanizePercentage $value }} of its file descriptors."
          description: Raise the limit, or find the client that leaks connections.
          runbook: troubleshooting.md#find-the-source-of-the-load

  - name: martlet-process
    rules:
      - alert: MartletMemoryLow
        expr: martlet_store_memory_used_bytes / (martlet_memory_limit_bytes > 0) >= 0.4
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Keys and leases take {{ humanizePercentage $value }} of the memory limit of {{ $labels.instance }}."
          description: Compact the history, delete keys, or add memory. martletctl status shows which of them helps.
          runbook: problem-reference.md#memory-low
      - alert: MartletConnectionsClosed
        expr: increase(martlet_memory_closed_connections_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} closes client connections for lack of memory."
          description: Find the clients in the member's log, or add memory.
          runbook: problem-reference.md#connections-closed
      - alert: MartletRepeatedRestarts
        expr: max_over_time(martlet_recent_crashes[15m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} restarted {{ $value }} times within an hour after a crash or a kill."
          description: Look for a crash report, a lack of memory, or a failing liveness probe.
          runbook: problem-reference.md#repeated-restarts
      - alert: MartletTaskFailing
        expr: martlet_tasks_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A background task of {{ $labels.instance }} keeps failing."
          description: "`martletctl status` shows the cause."
          runbook: problem-reference.md#task-failing

  - name: martlet-storage
    rules:
      - alert: MartletQuotaNearlyFull
        expr: martlet_store_quota_used_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ humanizePercentage $value }} of its quota."
          description: Compact the history, delete keys, or raise --quota-backend-bytes.
          runbook: problem-reference.md#quota-low
      - alert: MartletQuotaFull
        expr: martlet_store_quota_used_bytes / (etcd_server_quota_backend_bytes > 0) > 0.95
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} uses {{ humanizePercentage $value }} of its quota."
          description: Writes are rejected at the quota. Compact the history, delete keys, or raise --quota-backend-bytes.
          runbook: problem-reference.md#quota-low
      # Every member reports the alarms of the whole cluster. A standby only replays those of its primary.
      - alert: MartletAlarmRaised
        expr: max by (job, server_id, alarm_type) (etcd_debugging_server_alarms unless on (job, instance) martlet_standby_following) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.alarm_type }} alarm is raised for member {{ $labels.server_id }} of {{ $labels.job }}."
          description: The cluster rejects writes. Run martletctl status for the remedy.
          runbook: troubleshooting.md#disk
      - alert: MartletDiskNearlyFull
        expr: min without (use) (martlet_disk_free_bytes / martlet_disk_size_bytes) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ $labels.instance }} has {{ humanizePercentage $value }} free."
          description: Free or add space on the disk of the data directory or of the log.
          runbook: problem-reference.md#disk-low
      - alert: MartletDiskFull
        expr: min without (use) (martlet_disk_free_bytes) < 128 * 1024 * 1024
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A disk of {{ $labels.instance }} has {{ humanize1024 $value }}B free."
          description: Writes fail at a member with a full disk. Free or add space.
          runbook: problem-reference.md#disk-low
      - alert: MartletMemberRepaired
        expr: increase(martlet_repairs_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} began a repair within the last day (cause: {{ $labels.cause }})."
          description: Damage usually means a failing disk or bad memory. Check the machine.
          runbook: problem-reference.md#member-repairing
      - alert: MartletRepairStuck
        expr: martlet_repair_in_progress == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is damaged and serves no clients."
          description: Its repair has not finished. The member's log has the reason.
          runbook: problem-reference.md#member-repairing

  - name: martlet-certificates
    rules:
      - alert: MartletCertificateExpiresSoon
        expr: martlet_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.use }} of {{ $labels.instance }} expires in {{ humanizeDuration $value }}."
          description: "Replace the certificate of {{ $labels.subject }}. The member reloads it without a restart."
          runbook: problem-reference.md#certificate-expiring
      - alert: MartletCertificateExpiresImminently
        expr: martlet_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.use }} of {{ $labels.instance }} expires in {{ humanizeDuration $value }}."
          description: "Replace the certificate of {{ $labels.subject }}. New connections fail once it has expired."
          runbook: problem-reference.md#certificate-expiring
      - alert: MartletClientCertificateExpiresSoon
        expr: min by (job, user) (martlet_client_certificate_expiry_timestamp_seconds{state="expiring"}) - time()
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A certificate of the user {{ $labels.user }} is in use, and expires in {{ humanizeDuration $value }}."
          description: "Issue a new certificate, and give it to the client. martletctl status prints the command."
          runbook: problem-reference.md#client-certificate-expiring
      - alert: MartletClientLockedOut
        expr: min by (job, user) (martlet_client_certificate_expiry_timestamp_seconds{state="locked-out"})
        labels: {severity: critical}
        annotations:
          summary: "A client of the user {{ $labels.user }} is rejected because its certificate has expired."
          description: "Issue a new certificate, and give it to the client. Revoke the old one if that client is obsolete."
          runbook: problem-reference.md#client-certificate-expiring
      - alert: MartletPeerHandshakeFailing
        expr: martlet_peer_handshakes_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot open new TLS connections to a peer."
          description: Correct the peer certificates before any member restarts.
          runbook: problem-reference.md#peer-handshake-failing

  - name: martlet-backup
    rules:
      # By job, so that the alert continues when the leader changes.
      - alert: MartletBackupBehind
        expr: max by (job) (martlet_backup_lag_seconds) > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The backup of {{ $labels.job }} is {{ humanizeDuration $value }} behind."
          description: Later changes cannot be restored. `martletctl status` shows the cause.
          runbook: problem-reference.md#backup-behind
      - alert: MartletBackupFailing
        expr: martlet_backup_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the backup's target."
          description: "`martletctl status` shows the cause."
          runbook: problem-reference.md#backup-failing
      - alert: MartletBackupNotRunning
        expr: max by (job) (martlet_backup_uploading unless martlet_standby_following) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No member of {{ $labels.job }} uploads the backup."
          description: The cluster has no leader, or the leader has no --backup-url.
          runbook: problem-reference.md#backup-not-configured
      - alert: MartletSettingUnusable
        expr: martlet_settings_unusable > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use a setting of the cluster."
          description: The backup may be paused, or the audit log missing. `martletctl status` shows the cause.
          runbook: problem-reference.md#setting-unusable
      - alert: MartletBackupGap
        expr: increase(martlet_backup_gaps_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found a gap in the backup."
          description: Points in time between the gap and the next base snapshot cannot be restored.
          runbook: problem-reference.md#backup-needs-base
      - alert: MartletBackupVerificationFailed
        expr: max by (job) (martlet_backup_verification_failed) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The verification of the backup of {{ $labels.job }} has failed."
          description: Recent changes may not be restorable until a new base snapshot is verified. `martletctl status` shows the cause.
          runbook: problem-reference.md#backup-damaged
      # A new base snapshot often ends a failure between two scrapes, but it does not repair the earlier objects.
      - alert: MartletBackupDamaged
        expr: increase(martlet_backup_verification_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found unusable objects in the backup."
          description: Points in time before the new base snapshot may not be restorable. `martletutl backup verify` lists the damage.
          runbook: problem-reference.md#backup-damaged
      # The value is the last verified revision.
      - alert: MartletBackupNotVerified
        expr: >-
          max by (job) (martlet_backup_verified_revision
          and martlet_backup_uploading == 1
          and martlet_backup_verify_interval_seconds > 0
          and (martlet_backup_verified_revision == 0
          or martlet_backup_verified_age_seconds > 2 * martlet_backup_verify_interval_seconds + 3600))
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The verification of the backup of {{ $labels.job }} is overdue."
          description: 'The last verified revision is {{ $value | printf "%.0f" }}. `martletctl status` shows its age.'
          runbook: problem-reference.md#backup-unverified
      - alert: MartletStandbyNotFollowing
        expr: martlet_standby_following == 0 or martlet_standby_listed_age_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} cannot follow its backup."
          description: "`martletctl status` at the standby shows the cause."
          runbook: problem-reference.md#standby-not-following
      # The age of the last applied change is no lag by itself: it also grows while the primary is idle.
      - alert: MartletStandbyBehind
        expr: martlet_standby_lag_revisions > 0 and time() - martlet_standby_applied_timestamp_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} is {{ $value }} revisions behind its backup."
          description: Check the standby's disk and its connection to the backup's target.
          runbook: problem-reference.md#standby-not-following

  - name: martlet-limits
    rules:
      # By job, because all members have the same sums. A user's rates are at their limits in every burst.
      - alert: MartletLimitNearlyReached
        expr: max by (job, limit, resource) (martlet_limit_used{resource!~".*rate"} / martlet_limit_max) >= 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.limit }} in {{ $labels.job }} uses {{ humanizePercentage $value }} of its limit of {{ $labels.resource }}."
          description: Requests that would exceed the limit are rejected. `martletctl limit list` shows all limits.
          runbook: problem-reference.md#limit-nearly-reached
      - alert: MartletLimitRejecting
        expr: sum by (job, limit, resource) (rate(martlet_limit_rejections_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.limit }} in {{ $labels.job }} keeps exceeding its limit of {{ $labels.resource }}."
          description: Find the client with `martletctl top --by client`, or raise the limit.
          runbook: problem-reference.md#limit-nearly-reached

  - name: martlet-audit
    rules:
      - alert: MartletAuditLinesLost
        expr: increase(martlet_audit_lost_lines_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log of {{ $labels.instance }} is incomplete."
          description: Its disk is full, fails or is too slow. `martletctl status` shows the cause.
          runbook: problem-reference.md#audit-lines-lost
