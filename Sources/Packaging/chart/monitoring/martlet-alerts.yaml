# Prometheus alert rules for Martlet. They expect one scrape job per cluster, whose name contains "martlet" or "etcd".
# The guide "Alerts, dashboard and tracing" (alerts.md) has the remedy for each alert.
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
      - alert: MartletClusterDown
        expr: max by (job) (up{job=~".*(martlet|etcd).*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member of {{ $labels.job }} responds to scrapes."
          description: Check the members' processes, and the network between them and Prometheus.
      # A standby never has a leader.
      - alert: MartletNoLeader
        expr: etcd_server_has_leader == 0 unless martlet_standby_following
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader."
          description: The member is cut off, or the cluster has lost its quorum. Run `martletctl status`.
      - alert: MartletPeerUnreachable
        expr: max by (job, Remote) (etcd_network_active_peers == bool 0 unless on (job, instance) martlet_standby_following) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.Remote }} of {{ $labels.job }} is not connected to all of its peers."
          description: The member is down, or its peer port is unreachable. Run `martletctl status` with all endpoints.
      - alert: MartletFrequentLeaderChanges
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total[15m])) > 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }} had {{ printf "%.0f" $value }} leader changes in 15 minutes.'
          description: Check the disks, the CPU load and the network between the members.
      - alert: MartletProposalsFailing
        expr: rate(etcd_server_proposals_failed_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Writes keep failing on {{ $labels.instance }}."
          description: Run `martletctl status`, and check the member's log.
      - alert: MartletProposalsPending
        expr: etcd_server_proposals_pending > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} writes are waiting on {{ $labels.instance }}."
          description: The cluster is overloaded, or a disk is slow.
      - alert: MartletSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of log syncs on {{ $labels.instance }} is {{ humanizeDuration $value }}."
          description: Slow syncs delay writes and cause leader changes. Give the log a faster or a dedicated disk.
      # Every process has these two metrics; the last one selects Martlet.
      - alert: MartletFileDescriptorsLow
        expr: process_open_fds / process_max_fds > 0.8 and martlet_feature_level
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ humanizePercentage $value }} of its file descriptors."
          description: Raise the limit, or find the client that leaks connections.

  - name: martlet-storage
    rules:
      - alert: MartletQuotaNearlyFull
        expr: (martlet_store_live_bytes + martlet_store_history_bytes) / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ humanizePercentage $value }} of its quota."
          description: Compact the history, delete keys, or raise --quota-backend-bytes.
      - alert: MartletQuotaFull
        expr: (martlet_store_live_bytes + martlet_store_history_bytes) / (etcd_server_quota_backend_bytes > 0) > 0.95
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} uses {{ humanizePercentage $value }} of its quota."
          description: Writes are rejected at the quota. Compact the history, delete keys, or raise --quota-backend-bytes.
      # Every member reports the alarms of the whole cluster. A standby only replays those of its primary.
      - alert: MartletAlarmRaised
        expr: max by (job, server_id, alarm_type) (etcd_debugging_server_alarms unless on (job, instance) martlet_standby_following) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.alarm_type }} alarm is raised for member {{ $labels.server_id }} of {{ $labels.job }}."
          description: The cluster rejects writes. Run martletctl status for the remedy.
      - alert: MartletDiskNearlyFull
        expr: min without (use) (martlet_disk_free_bytes / martlet_disk_size_bytes) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ $labels.instance }} has {{ humanizePercentage $value }} free."
          description: Free or add space on the disk of the data directory or of the log.
      - alert: MartletDiskFull
        expr: min without (use) (martlet_disk_free_bytes) < 128 * 1024 * 1024
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A disk of {{ $labels.instance }} has {{ humanize1024 $value }}B free."
          description: A member with a full disk rejects writes. Free or add space.
      - alert: MartletMemberRepaired
        expr: increase(martlet_repairs_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} began a repair within the last day (cause: {{ $labels.cause }})."
          description: Damage usually means a failing disk or bad memory. Check the machine.
      - alert: MartletRepairStuck
        expr: martlet_repair_in_progress == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is damaged and serves no clients."
          description: Its repair has not finished. The member's log has the reason.

  - name: martlet-certificates
    rules:
      - alert: MartletCertificateExpiresSoon
        expr: martlet_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.use }} of {{ $labels.instance }} expires in {{ humanizeDuration $value }}."
          description: "Replace the certificate of {{ $labels.subject }}. The member reloads it without a restart."
      - alert: MartletCertificateExpiresImminently
        expr: martlet_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.use }} of {{ $labels.instance }} expires in {{ humanizeDuration $value }}."
          description: "Replace the certificate of {{ $labels.subject }}. New connections fail once it has expired."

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
      - alert: MartletBackupFailing
        expr: martlet_backup_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the backup's target."
          description: "`martletctl status` shows the cause."
      - alert: MartletBackupNotRunning
        expr: max by (job) (martlet_backup_uploading unless martlet_standby_following) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No member of {{ $labels.job }} uploads the backup."
          description: The cluster has no leader, the leader has no --backup-url, or the feature level is too low.
      - alert: MartletSettingUnusable
        expr: martlet_settings_unusable > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use a setting of the cluster."
          description: The backup may be paused, or the audit log missing. `martletctl status` shows the cause.
      - alert: MartletBackupGap
        expr: increase(martlet_backup_gaps_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found a gap in the backup."
          description: Points in time between the gap and the next base snapshot cannot be restored.
      - alert: MartletBackupVerificationFailed
        expr: max by (job) (martlet_backup_verification_failed) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The verification of the backup of {{ $labels.job }} has failed."
          description: Recent changes may not be restorable until a new base snapshot is verified. `martletctl status` shows the cause.
      # A new base snapshot often ends a failure between two scrapes, but it does not repair the earlier objects.
      - alert: MartletBackupDamaged
        expr: increase(martlet_backup_verification_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found unusable objects in the backup."
          description: Points in time before the new base snapshot may not be restorable. `martletutl backup verify` lists the damage.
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
      - alert: MartletStandbyNotFollowing
        expr: martlet_standby_following == 0 or martlet_standby_listed_age_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} cannot follow its backup."
          description: "`martletctl status` at the standby shows the cause."
      # The age of the last applied change is no lag by itself: it also grows while the primary is idle.
      - alert: MartletStandbyBehind
        expr: martlet_standby_lag_revisions > 0 and time() - martlet_standby_applied_timestamp_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} is {{ $value }} revisions behind its backup."
          description: Check the standby's disk and its connection to the backup's target.

  - name: martlet-limits
    rules:
      # By job, because all members have the same sums. A user's rate is at its limit in every burst.
      - alert: MartletLimitNearlyReached
        expr: max by (job, limit, resource) (martlet_limit_used{resource!="rate"} / martlet_limit_max) >= 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.limit }} in {{ $labels.job }} uses {{ humanizePercentage $value }} of its limit of {{ $labels.resource }}."
          description: Requests that would exceed the limit are rejected. `martletctl limit list` shows all limits.
      - alert: MartletLimitRejecting
        expr: sum by (job, limit, resource) (rate(martlet_limit_rejections_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.limit }} in {{ $labels.job }} keeps exceeding its limit of {{ $labels.resource }}."
          description: Find the client with `martletctl top --by client`, or raise the limit.

  - name: martlet-audit
    rules:
      - alert: MartletAuditLinesLost
        expr: increase(martlet_audit_lost_lines_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log of {{ $labels.instance }} is incomplete."
          description: Its disk is full, fails or is too slow. `martletctl status` shows the cause.
