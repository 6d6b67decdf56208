import ArgumentParser
import Glibc
import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletFlags
import MartletMemberFiles
import MartletObjectStore
import MartletOfflineTools
import MartletReplica

/// The flags that name a backup and give access to it.
struct BackupURLOption: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      The cluster's --backup-url (file:///DIR or s3://BUCKET/PREFIX), optionally followed by \
      /history-ID. S3 uses the AWS_* environment variables.
      """,
      valueName: "url"
    )
  )
  var from: String

  @ArgumentParser.Flag(
    help: "Use the role of the EC2 instance if there are no other credentials for S3."
  )
  var backupInstanceRole = false

  /// Calls `body` with the backup. A signal cancels its requests.
  func withSource<Value>(
    keys: [SecretKey] = [],
    _ body: (BackupSource) throws -> Value
  ) throws -> Value {
    let location: BackupLocation
    do {
      location = try BackupLocation(from)
    } catch {
      throw BadArguments(description: "--from: \(error)")
    }
    let retries = RetryPolicy.tool { Output.note("warning: \($0); retrying for up to 5 minutes") }
    let store = try location.target.open(retries: retries, allowsInstanceRole: backupInstanceRole) {
      getenv($0).map { String(cString: $0) }
    }
    return try SignalHandler.interrupting(store) {
      try body(
        BackupSource(location, in: store, keys: keys, memory: MemoryPlan(.read())).withFormerKeys()
      )
    }
  }
}

/// The flags that select a point of a backup, and the keys to read it with.
struct BackupOptions: ParsableArguments {
  @OptionGroup var url: BackupURLOption

  @Option(
    help: ArgumentHelp(
      "Use the state at this time, such as \(PointInTime.examples).",
      valueName: "time"
    )
  )
  var at: String?

  @Option(help: "Use the state at this revision.")
  var rev: Int64?

  @Option(
    help: """
      Comma-separated files with the keys that the backup is encrypted with (default: \
      --encryption-key-file).
      """
  )
  var backupKeyFile: String?

  func validate() throws {
    guard at == nil || rev == nil else {
      throw BadArguments(description: "--at and --rev cannot be used together")
    }
    guard rev ?? 1 > 0 else { throw BadArguments(description: "--rev must be at least 1") }
  }

  /// Nil for the end of the backup.
  func limit() throws(BadArguments) -> ReplayLimit? {
    guard let at else { return rev.map { .revision(Revision($0)) } }
    do {
      let milliseconds = try PointInTime.parse(at, now: Timestamp.now.milliseconds)
      return .time(Timestamp(milliseconds: milliseconds))
    } catch {
      throw BadArguments(description: "--at: \(error)")
    }
  }

  /// `keyring` has the key of `--encryption-key-file`. Each file is read once, because it may be a pipe.
  func withSource<Value>(keyring: Keyring?, _ body: (BackupSource) throws -> Value) throws -> Value
  {
    let paths = backupKeyFile?.split(separator: ",", omittingEmptySubsequences: false)
    let keys = try (paths?.map { String($0) } ?? keyring.map { [$0.path] } ?? []).map { path in
      if let keyring, keyring.path == path { return try keyring.keyFile().key }
      let file = try KeyFile(reading: path)
      if let warning = file.warning { Output.note("warning: \(warning)") }
      return file.key
    }
    return try url.withSource(keys: keys, body)
  }

  func printWarnings(of point: ReplayedPoint) {
    for warning in point.warnings { Output.note("warning: \(warning)") }
    if backupKeyFile != nil, !point.isEncrypted {
      Output.note("warning: --backup-key-file is set, but the base snapshot is not encrypted")
    }
  }
}

/// The flag of the commands that replay a backup into a temporary store.
struct ScratchOptions: ParsableArguments {
  @Option(
    help: """
      The directory for temporary stores, each as large as a member's (default: $TMPDIR or \
      /var/tmp; for --snapshot, the directory of that file).
      """
  )
  var tempDir: String?

  func validate() throws {
    guard tempDir != "" else { throw BadArguments(description: "--temp-dir must not be empty") }
  }
}

extension ReplayedPoint {
  var text: String { "\(RestorePoint(position)) of \(url)" }

  var figures: [Figure] {
    [
      Figure("history", "History", "history", .text(url)),
      Figure("backup revision", "Backup revision", "backupRevision", position.revision.rawValue),
      Figure("time", "Time", "time", .text("\(position.time)")),
      Figure("index", "Index", "index", position.index.rawValue),
    ]
  }
}
