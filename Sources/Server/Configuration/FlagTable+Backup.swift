extension FlagTable {
  static let backup: [ServerFlag] = [
    ServerFlag(
      "backup-url",
      .text(\.backupURL),
      "Back up every change continuously to file:///DIR or s3://BUCKET/PREFIX. Set the same URL "
        + "on all voting members. S3 uses the AWS_* environment variables. Not in etcd."
    ),
    ServerFlag(
      "backup-instance-role",
      .bool(\.backupUsesInstanceRole),
      "Use the role of the EC2 instance for --backup-url and --standby-of if there are no other "
        + "credentials for S3. Not in etcd."
    ),
    ServerFlag(
      "backup-upload-interval",
      .duration(\.backupUploadInterval),
      default: "500ms",
      "Time between uploads of the log, from 100ms to 30s. A longer one makes fewer requests, and "
        + "loses more changes in a disaster. Not in etcd."
    ),
    ServerFlag(
      "backup-retention",
      .longDuration(\.backupRetention),
      default: "7d",
      "How far into the past the backup can be restored, such as 12h or 30d. Older objects are "
        + "deleted (0: never). Not in etcd."
    ),
    ServerFlag(
      "backup-verify-interval",
      .longDuration(\.backupVerifyInterval),
      default: "1d",
      "How often the leader rebuilds the latest point from the backup and compares it with its own "
        + "data (0: never, which also stops pruning). Not in etcd."
    ),
    ServerFlag(
      "backup-key-file",
      .list(\.backupKeyFiles),
      "Comma-separated key files for the backup: the first key encrypts, and any may decrypt. "
        + "Default: --encryption-key-file. Not in etcd."
    ),
    ServerFlag(
      "backup-buffer-bytes",
      .integer(\.backupBufferBytes),
      "Maximum size of the log entries that wait for their upload. Beyond it, the backup has a gap "
        + "and continues with a new base snapshot. At most a quarter of the memory limit. Not in etcd."
    ),
    ServerFlag(
      "standby-of",
      .text(\.standbyOf),
      "Follow the backup at this URL as a read-only standby, until `martletctl standby promote`. "
        + "Not in etcd."
    ),
    ServerFlag(
      "standby-poll-interval",
      .duration(\.standbyPollInterval),
      default: "300ms",
      "Time between a standby's listings of a growing backup, from 100ms to 30s. An idle bucket is "
        + "listed every 4s, unless this is longer. Not in etcd."
    ),
    ServerFlag(
      "standby-unencrypted",
      .bool(\.standbyAllowsPlainText),
      "Let a standby with --backup-key-file store its data without --encryption-key-file. Not in etcd."
    ),
  ]
}
