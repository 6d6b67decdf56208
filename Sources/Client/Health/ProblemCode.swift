/// The kinds of problems that `martletctl status` reports. Scripts depend on the raw values, so none may change or get another
/// meaning. `codegen/make-reference` makes the manual's reference from the marks and comments.
package enum ProblemCode: String, CaseIterable, Sendable {
  // MARK: Endpoints

  /// `status` cannot connect to an endpoint.
  /// - Risk: Its clients fail too, unless they have other endpoints.
  /// - Remedy: Check the member's process, `--endpoints` and the TLS flags. Delete the endpoint of a removed member.
  case endpointUnreachable = "endpoint-unreachable"
  /// An endpoint has no leader, and does not describe its cluster.
  /// - Risk: Writes fail there.
  /// - Remedy: Start the members that are down. A client certificate gets the details without a quorum.
  case endpointLeaderless = "endpoint-leaderless"
  /// An endpoint accepts connections, but fails the request for its report.
  /// - Risk: Its state is unknown.
  /// - Remedy: Check the credentials, the member's log, and the members behind a proxy.
  case endpointNoReport = "endpoint-no-report"
  /// One of the endpoints is a standby.
  /// - Risk: Writes fail there.
  /// - Remedy: Remove it from the endpoints, and ask it separately.
  case endpointStandby = "endpoint-standby"
  /// The endpoints belong to different clusters.
  /// - Risk: Clients read and write different data, depending on their endpoint.
  /// - Remedy: Remove that endpoint from all clients.
  case endpointOtherCluster = "endpoint-other-cluster"

  // MARK: Quorum and members

  /// Fewer than a majority of the voters can be reached and write to their disks.
  /// - Risk: Writes and linearizable reads fail.
  /// - Remedy: Start the missing members, or repair the network. [Recover](disaster.md) only if they can never return.
  case quorumLost = "quorum-lost"
  /// Enough members respond, but none works as the leader.
  /// - Risk: Writes and linearizable reads fail.
  /// - Remedy: Wait for the election. If it does not end, check the disks and the network.
  case noLeader = "no-leader"
  /// The responding member could not confirm that its state is current.
  /// - Risk: The report may lack recent alarms and changes.
  /// - Remedy: Ask again. If it persists, check that member's disk and network.
  case reportOutdated = "report-outdated"
  /// A member does not respond to its peers.
  /// - Risk: The cluster tolerates one failure less.
  /// - Remedy: Start it, or restart it if it hangs. [Replace it](operations.md#change-the-membership) if its disk is lost.
  case memberDown = "member-down"
  /// A member runs, but Raft does not reach it.
  /// - Risk: The cluster tolerates one failure less, and writes fail at that member.
  /// - Remedy: Check the network to its peer URL, and the peer certificates.
  case memberCutOff = "member-cut-off"
  /// A member was added, but has never run.
  /// - Risk: If it is a voter, it raises the quorum without contributing to it.
  /// - Remedy: Start it, or remove it.
  case memberNotStarted = "member-not-started"
  /// A member does not [keep up](monitoring.md#a-member-that-does-not-keep-up) with the others, or is more than 10,000 log entries behind before it serves.
  /// - Risk: It serves only serializable reads, which are stale. Stopping another member may halt writes.
  /// - Remedy: Wait. If it does not catch up, check its disk and network.
  case memberBehind = "member-behind"
  /// A voter is starting or stopping, or did not complete a linearizable read within two seconds.
  /// - Risk: Stopping another member may halt writes.
  /// - Remedy: Wait with `martletctl status --wait`. If it persists, check the member's log, disk and network.
  case memberNotReady = "member-not-ready"
  /// A member is connected to a peer, but does not hear from the leader.
  /// - Risk: Writes fail at that member.
  /// - Remedy: Check the network between it and the leader.
  case memberLeaderless = "member-leaderless"
  /// Only some members were switched to Martlet.
  /// - Risk: The two groups cannot communicate, so at most one has a quorum.
  /// - Remedy: [Switch](migrating.md) the remaining members.
  case memberRunsEtcd = "member-runs-etcd"
  /// The cluster runs a release before the previous one, or is held at a low feature level.
  /// - Risk: A member that is upgraded to this release serves no clients.
  /// - Remedy: Complete the [upgrade](upgrade.md) to the previous release, or stop all members and upgrade them together.
  case upgradeBlocked = "upgrade-blocked"
  /// Two members run, but one cannot connect to the other's peer port.
  /// - Risk: A change of leader, or the end of the open connections, can cut one off.
  /// - Remedy: Check the network to the peer URL, and any relay on the way.
  case peerLinkBroken = "peer-link-broken"
  /// A process listens at a member's peer URL, but the TLS handshake with it fails.
  /// - Risk: The member takes no part in the cluster.
  /// - Remedy: Check the peer certificates, the trusted authorities and the clocks of both sides.
  case peerTLSFailed = "peer-tls-failed"
  /// Two members are connected, but a new TLS connection between them fails.
  /// - Risk: A member that restarts or loses its connections cannot return.
  /// - Remedy: Correct the [peer certificates](security.md) before any restart, beginning with the member that all these problems name. They need `serverAuth` and `clientAuth`, and a trusted issuer.
  case peerHandshakeFailing = "peer-handshake-failing"
  /// A member runs at another peer URL than the member list has.
  /// - Risk: Peers may not find it after a restart.
  /// - Remedy: Run `martletctl member update`, or restart it at the listed URL.
  case peerURLOutdated = "peer-url-outdated"
  /// A member advertises its peer port to clients.
  /// - Risk: Clients that use the member list fail there.
  /// - Remedy: Correct `--advertise-client-urls`.
  case clientURLUnserved = "client-url-unserved"
  /// A second process runs on a copy of a member's data directory.
  /// - Risk: Its peers reject it, but it may take the member's place after a restart.
  /// - Remedy: Stop the copy, and move its data directory aside; it may have newer writes.
  case copyRunning = "copy-running"
  /// A member's data directory has appeared at another address, and the original does not respond.
  /// - Risk: The member takes no part in the cluster.
  /// - Remedy: Accept the [move](addresses.md), or stop the copy.
  case copyWaiting = "copy-waiting"
  /// Two voters are left after the removal of a member, and its successor does not vote yet.
  /// - Risk: Stopping either voter stops writes.
  /// - Remedy: Let the successor join, and promote it if it is a learner. To keep two members, revoke its token or remove it.
  case replacementIncomplete = "replacement-incomplete"
  /// The cluster has two voters.
  /// - Risk: The failure of either stops writes.
  /// - Remedy: Add a third.
  case twoMembers = "two-members"
  /// A member is a learner.
  /// - Risk: It does not count towards the quorum.
  /// - Remedy: Promote it when it has caught up.
  case learnerNotPromoted = "learner-not-promoted"
  /// Another member has a higher `--leader-priority` than the leader.
  /// - Risk: Writes may be slower than planned.
  /// - Remedy: Wait; leadership moves by itself.
  case leaderNotPreferred = "leader-not-preferred"
  /// The members run different releases.
  /// - Risk: Features of the newer release may be unavailable.
  /// - Remedy: Finish the [upgrade](upgrade.md).
  case versionsDiffer = "versions-differ"
  /// The server, such as etcd, reports only on itself.
  /// - Risk: Problems of the other members are not shown.
  /// - Remedy: List all members in `--endpoints`.
  case membersNotExamined = "members-not-examined"

  // MARK: Data

  /// A member has found damage, and replaces its data with a peer's.
  /// - Risk: It serves no clients meanwhile, and its disk may be failing.
  /// - Remedy: Wait for the [repair](repair.md), which needs a leader. Check the disk.
  case memberRepairing = "member-repairing"
  /// Two members have committed different entries at one index.
  /// - Risk: Each has acknowledged writes that the other lacks.
  /// - Remedy: [Choose one history](repair.md).
  case historiesDiverged = "histories-diverged"
  /// The CORRUPT alarm is raised.
  /// - Risk: Writes are rejected, and some member has wrong data.
  /// - Remedy: Start all members. If no majority agrees, choose the data with `martletctl alarm resolve`.
  case alarmCorrupt = "alarm-corrupt"
  /// The members' data differs, and no majority agrees.
  /// - Risk: Responses depend on the member.
  /// - Remedy: Start all members, or choose the data with `martletctl alarm resolve`.
  case dataMismatch = "data-mismatch"
  /// A member has no data yet, or its data has not been confirmed by a comparison.
  /// - Risk: The cluster may have one correct copy less than it has members.
  /// - Remedy: Wait until it has caught up or repaired itself. If it persists, check its log.
  case dataUnconfirmed = "data-unconfirmed"
  /// A member keeps the files from before a repair or a resynchronization.
  /// - Risk: They take space, and may be unencrypted or hold writes that no member has.
  /// - Remedy: Run `martletutl set-aside delete` when you no longer need them.
  case filesSetAside = "files-set-aside"

  // MARK: Resources

  /// The NOSPACE alarm is raised.
  /// - Risk: Writes that need space are rejected.
  /// - Remedy: [Free space or memory](space.md), or raise the limit, and disarm the alarm if it remains.
  case alarmNoSpace = "alarm-nospace"
  /// The store uses at least 80 % of its quota.
  /// - Risk: Writes are rejected at 100 %.
  /// - Remedy: Compact the history, delete keys, or raise the quota.
  case quotaLow = "quota-low"
  /// A prefix uses at least 90 % of its [limit](limits.md).
  /// - Risk: Writes beyond the limit are rejected.
  /// - Remedy: Delete keys, or raise the limit.
  case limitNearlyReached = "limit-nearly-reached"
  /// A member's disk has less than 128 MiB free.
  /// - Risk: A member with a full disk acknowledges no writes.
  /// - Remedy: Free space on that file system.
  case diskLow = "disk-low"
  /// A member's disk is full, returns errors or hangs.
  /// - Risk: The member stops acknowledging writes.
  /// - Remedy: Free space or repair the disk. Replace the member if the disk is lost.
  case diskFailing = "disk-failing"
  /// The files of a running member were deleted, moved or replaced.
  /// - Risk: The member acknowledges no writes, and loses its data when it stops.
  /// - Remedy: Keep it running. Move the files back, or else save a snapshot from it. Then replace the member, or restore the snapshot.
  case filesMissing = "files-missing"
  /// A member has spent at least six seconds of the last minute in syncs of 100 ms or more.
  /// - Risk: Writes are slow at that member, and everywhere if the quorum needs it.
  /// - Remedy: Remove other load from the disk, or move the log to a faster one with `--wal-dir`.
  case diskSlow = "disk-slow"
  /// Several round trips between two members took 200 ms or more within the last minute.
  /// - Risk: Writes and linearizable reads are slow, and elections become likely.
  /// - Remedy: Check the network for delay, loss and saturation. For distant members, [raise the timeouts](configuration.md).
  case networkSlow = "network-slow"
  /// A member's timers often ran at least 40 ms late within the last minute.
  /// - Risk: All its requests are slow, and elections become likely.
  /// - Remedy: Raise its CPU limit, or remove other load from its machine. Check for swapping.
  case processStarved = "process-starved"
  /// Keys, leases and the history that is not compacted as needed take at least 40 % of a member's memory limit.
  /// - Risk: They cannot be evicted. If they keep growing, [writes are rejected](space.md#the-nospace-alarm).
  /// - Remedy: Compact the history, delete keys, or [add memory](troubleshooting.md#memory).
  case memoryLow = "memory-low"
  /// A member has closed client connections to stay within its memory limit.
  /// - Risk: The calls of those clients have failed.
  /// - Remedy: Find the clients that request more than they read, or add memory.
  case connectionsClosed = "connections-closed"
  /// A member has restarted after a crash or a kill at least three times within an hour. A clean stop resets the count.
  /// - Risk: Each restart interrupts its clients, and the cause may affect all members.
  /// - Remedy: Look for a [crash report](troubleshooting.md#a-crash), a lack of memory, or a failing liveness probe.
  case repeatedRestarts = "repeated-restarts"
  /// A background task, such as a step of a rotation, has been failing for half a minute.
  /// - Risk: The task makes no progress.
  /// - Remedy: Remove the reported cause. The member retries by itself.
  case taskFailing = "task-failing"
  /// A member's clock differs from the others by more than five seconds.
  /// - Risk: Certificates may be rejected, and changes get wrong times.
  /// - Remedy: Synchronize the clocks.
  case clockSkew = "clock-skew"
  /// The latest time in the log is in the future.
  /// - Risk: Undo and restore by time are unreliable until then.
  /// - Remedy: Check the clocks, and use revisions meanwhile.
  case recordedTimeAhead = "recorded-time-ahead"

  // MARK: Configuration

  /// A member cannot use the value of a [setting](configuration.md#cluster-settings).
  /// - Risk: The backup or the audit log may be missing there.
  /// - Remedy: Remove the cause at that member, or choose another value.
  case settingUnusable = "setting-unusable"
  /// A member's flag overrides a setting.
  /// - Risk: The cluster's behaviour can depend on its leader.
  /// - Remedy: Restart the member without the flag.
  case settingOverridden = "setting-overridden"
  /// The members have different quotas.
  /// - Risk: The smallest one limits the whole cluster.
  /// - Remedy: Use the setting `quota-backend-bytes`.
  case quotasDiffer = "quotas-differ"
  /// The members have different rules for automatic compaction.
  /// - Risk: The retained history depends on the leader.
  /// - Remedy: Use the settings `auto-compaction-mode` and `auto-compaction-retention`.
  case compactionsDiffer = "compactions-differ"
  /// An [adoption](adopting.md) has begun, but has not ended.
  /// - Risk: Clients can still connect as they did before it.
  /// - Remedy: Take the next step that `status` prints.
  case adoptionIncomplete = "adoption-incomplete"

  // MARK: Security

  /// A managed cluster has authentication disabled.
  /// - Risk: Every client with a certificate can read and change all keys.
  /// - Remedy: Run `martletctl auth enable`.
  case authenticationDisabled = "authentication-disabled"
  /// A member lacks a security flag that others have.
  /// - Risk: Clients, peers or data are less protected at that member.
  /// - Remedy: Restart it with the flag.
  case safeguardMissing = "safeguard-missing"
  /// The members have different values of `--experimental-enable-v2v3`.
  /// - Risk: v2 clients read and write different keys, depending on their endpoint.
  /// - Remedy: Restart the members with the same value.
  case v2PrefixesDiffer = "v2-prefixes-differ"
  /// A member has another revocation list than the newest.
  /// - Risk: It may accept revoked certificates.
  /// - Remedy: Copy the newest list to it.
  case revocationListsDiffer = "revocation-lists-differ"
  /// A member's TLS files have changed, but are invalid.
  /// - Risk: The previous files stay in effect, and the next start fails.
  /// - Remedy: Correct the file.
  case tlsReloadFailed = "tls-reload-failed"
  /// A member's certificate or authority expires within 30 days, or its renewal is overdue.
  /// - Risk: New connections fail after the expiry.
  /// - Remedy: Replace the file. In a managed cluster, check the member's log and clock.
  case certificateExpiring = "certificate-expiring"
  /// The certificate of this client or of another user expires soon, or has expired while a client still presents it.
  /// - Risk: That client cannot connect after the expiry.
  /// - Remedy: [Renew it](authentication.md#renew-certificates-automatically), or revoke it if it is no longer needed.
  case clientCertificateExpiring = "client-certificate-expiring"
  /// A member cannot obtain the authorities' keys or new certificates.
  /// - Risk: Its certificates are not renewed.
  /// - Remedy: Start the voters that are down. Give a standby the [recovery key](credentials.md).
  case credentialsMissing = "credentials-missing"
  /// A rotation of the authorities waits for a member.
  /// - Risk: The new authorities are not in use.
  /// - Remedy: Start that member, or remove it.
  case rotationWaiting = "rotation-waiting"
  /// A member was absent while the authorities were replaced.
  /// - Risk: Its peers reject it.
  /// - Remedy: Replace it, or copy the authorities from a voter.
  case rotationMissed = "rotation-missed"
  /// A rotation has not retired the old authorities yet.
  /// - Risk: Their certificates are still accepted, including stolen ones.
  /// - Remedy: Give the clients new certificates, and run `martletctl authority retire`.
  case oldAuthoritiesTrusted = "old-authorities-trusted"
  /// The cluster requires encryption, but a member has no key.
  /// - Risk: Its disk has the data in plain text.
  /// - Remedy: Restart it with `--encryption-key-file`.
  case encryptionMissing = "encryption-missing"
  /// A member's key file no longer has the key of its data.
  /// - Risk: The member cannot start again.
  /// - Remedy: Put the key back. If it is lost, save a snapshot before the member stops.
  case encryptionKeyLost = "encryption-key-lost"
  /// An encrypted member keeps etcd's files from its take-over.
  /// - Risk: They have the data in plain text.
  /// - Remedy: Delete them when you no longer need to return to etcd.
  case unencryptedEtcdFiles = "unencrypted-etcd-files"
  /// A member cannot write its audit log.
  /// - Risk: Requests are not recorded.
  /// - Remedy: Free space for the file, or repair it.
  case auditFailing = "audit-failing"
  /// A member's audit log has lost lines since the member started.
  /// - Risk: The record is incomplete.
  /// - Remedy: Check the space and the speed of its disk.
  case auditLinesLost = "audit-lines-lost"
  /// A member cannot rotate its audit log.
  /// - Risk: The file grows without a limit.
  /// - Remedy: Let the member create and rename files in its directory.
  case auditRotationFailing = "audit-rotation-failing"
  /// The members audit reads of different prefixes.
  /// - Risk: Whether a read is recorded depends on the member.
  /// - Remedy: Give all members the same `audit-reads`.
  case auditReadsDiffer = "audit-reads-differ"

  // MARK: Backup and standby

  /// A voter has no backup URL, although others do.
  /// - Risk: Nothing is backed up while it leads.
  /// - Remedy: Use the setting `backup-url`.
  case backupNotConfigured = "backup-not-configured"
  /// The cluster was restored, recovered or promoted, and does not write into its original's backup.
  /// - Risk: New changes are not backed up.
  /// - Remedy: Set `backup-url` again, or set another one for a copy.
  case backupPaused = "backup-paused"
  /// A member cannot use the backup's target.
  /// - Risk: Changes are not backed up while it leads.
  /// - Remedy: Check the target, the network and the credentials.
  case backupFailing = "backup-failing"
  /// The backup has no base snapshot, or has a gap.
  /// - Risk: Recent changes cannot be restored.
  /// - Remedy: Wait for the upload. If it recurs, check the leader's log.
  case backupNeedsBase = "backup-needs-base"
  /// The backup is ten seconds behind its interval, or the leader has not found its end.
  /// - Risk: Recent changes cannot be restored.
  /// - Remedy: Check the speed of the target and of the network.
  case backupBehind = "backup-behind"
  /// The voters have different backup URLs.
  /// - Risk: The latest backup moves with the leader.
  /// - Remedy: Use the setting `backup-url`.
  case backupURLsDiffer = "backup-urls-differ"
  /// The voters have different backup keys.
  /// - Risk: A restore needs the key of the member that led at the time.
  /// - Remedy: Give all members the same key.
  case backupKeysDiffer = "backup-keys-differ"
  /// The voters keep the backup for different periods.
  /// - Risk: The shortest one applies whenever its member leads.
  /// - Remedy: Use the setting `backup-retention`.
  case backupRetentionsDiffer = "backup-retentions-differ"
  /// The backup is encrypted, but a member has no key.
  /// - Risk: Nothing is backed up while it leads.
  /// - Remedy: Restart it with `--backup-key-file`.
  case backupKeyMissing = "backup-key-missing"
  /// A member's key file no longer confirms the key that it uses for the backup.
  /// - Risk: A restore may need a key that you no longer have.
  /// - Remedy: Put the current key into the file, and keep the earlier one.
  case backupKeyOutdated = "backup-key-outdated"
  /// The backup's key was replaced during a restart, so the members do not know the one that earlier points need.
  /// - Risk: The current key restores only the points since then.
  /// - Remedy: Restart the leader once with both keys in `--backup-key-file`, the current one first.
  case backupKeyLost = "backup-key-lost"
  /// A member or a standby cannot renew the credentials of its role.
  /// - Risk: The target rejects it when they expire.
  /// - Remedy: Check the role, and the service that issues its credentials.
  case backupCredentialsStale = "backup-credentials-stale"
  /// A managed cluster has no recovery key.
  /// - Risk: Every client needs a new certificate after a restore.
  /// - Remedy: Run `martletctl authority recovery-key`.
  case backupLacksAuthorities = "backup-lacks-authorities"
  /// The verification of the backup has failed.
  /// - Risk: It may not be restorable.
  /// - Remedy: Wait for a new base snapshot, and find out what has changed the target's objects.
  case backupDamaged = "backup-damaged"
  /// The backup has not been read back yet, or not for twice its interval.
  /// - Risk: It is not known to be restorable.
  /// - Remedy: Wait. If it persists, check the leader's log.
  case backupUnverified = "backup-unverified"
  /// The leader does not verify the backup.
  /// - Risk: Damage stays unnoticed until a restore.
  /// - Remedy: Set `backup-verify-interval`.
  case backupVerificationOff = "backup-verification-off"
  /// The leader has read the backup, but lacks the space or memory to rebuild a store from it.
  /// - Risk: The verification is incomplete.
  /// - Remedy: Add what it lacks, or run `martletutl backup verify` elsewhere.
  case backupNotRebuilt = "backup-not-rebuilt"
  /// A standby cannot read its backup, or the backup has ended.
  /// - Risk: It serves outdated data, and a promotion would lose writes.
  /// - Remedy: Check the target, the key, and the primary's backup.
  case standbyNotFollowing = "standby-not-following"
}
