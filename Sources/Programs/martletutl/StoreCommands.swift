import ArgumentParser
import MartletBase
import MartletFlags
import MartletOfflineTools
import MartletTerminal

struct DefragCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "defrag",
    abstract: "Defragment the store of a stopped member."
  )

  @Option(help: "The data directory of a stopped member.")
  var dataDir: String

  @OptionGroup var key: KeyOptions
  @OptionGroup var output: OutputOptions

  func run() throws {
    let format = try output.format()
    let done = try OfflineDefragmentation(
      dataDirectory: dataDir,
      keyring: key.keyring(),
      ProgressDisplay.report(beside: format)
    )
    let figures = [
      Figure("before", "Bytes before", "bytesBefore", done.bytesBefore),
      Figure("after", "Bytes after", "bytesAfter", done.bytesAfter),
    ]
    let sizes = "\(ByteCount.text(done.bytesBefore)) became \(ByteCount.text(done.bytesAfter))"
    Output.print(
      figures,
      as: format,
      simple: "Finished defragmenting directory \(dataDir): \(sizes)"
    )
  }
}

struct HashKVCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "hashkv",
    abstract: "Print the hash of the key-value history in a snapshot or data directory.",
    discussion: """
      Prints the hash, hash revision and compact revision. They equal the server's HashKV response \
      for the same data (`etcdctl endpoint hashkv`).
      """
  )

  @Argument(help: "A Martlet or etcd snapshot file.")
  var filename: String?

  @Option(help: "The data directory of a stopped member, instead of a file.")
  var dataDir: String?

  @Option(help: "The member's log directory, if it is outside the data directory.")
  var walDir: String?

  @Option(help: "Maximum revision to hash; 0 means all revisions.")
  var rev: Int64 = 0

  @OptionGroup var key: KeyOptions
  @OptionGroup var output: OutputOptions

  func validate() throws {
    guard (filename == nil) != (dataDir == nil) else {
      throw BadArguments(description: "hashkv requires exactly one file or --data-dir")
    }
    guard rev >= 0 else { throw BadArguments(description: "--rev must not be negative") }
  }

  func run() throws {
    let format = try output.format()
    var source = SourceOptions()
    source.dataDir = dataDir
    source.walDir = walDir
    source.snapshot = filename
    source.key = key
    let store = try source.open(beside: format)
    if store.unappliedCount > 0 {
      Output.note(
        "note: the latest writes were not hashed, because they are only in the log (requests: \(store.unappliedCount)); a start and a clean stop add them to the store"
      )
    }
    let found = try OfflineHash(of: store, revision: rev)
    Output.print(
      [
        Figure("hash", "Hash", "hash", found.hash),
        Figure("hash revision", "Hash revision", "hashRevision", found.hashRevision),
        Figure("compact revision", "Compact revision", "compactRevision", found.compactRevision),
      ],
      as: format
    )
  }
}

struct VersionCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "version",
    abstract: "Print the version of martletutl."
  )

  @OptionGroup var output: OutputOptions

  func run() {
    print("etcdutl version: \(Release.etcdCompatible)")
    print("API version: \(Release.api)")
    print("martletutl version: \(Release.martlet)\(BuildCommit.versionSuffix)")
  }
}

struct CompletionCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "completion",
    abstract: "Generate a completion script for bash, zsh or fish."
  )

  @Argument(help: "bash, zsh or fish.")
  var shell: String?

  @OptionGroup var output: OutputOptions

  func run() throws {
    guard let shell else { throw CleanExit.helpRequest(self) }
    guard let shell = CompletionShell(rawValue: shell) else {
      throw BadArguments(description: "unsupported shell: \(shell)")
    }
    let text = Martletutl.completionScript(for: shell)
    // The package calls this program etcdutl, too, and shells complete what was typed.
    let isAlias = ProcessArguments.programName == "etcdutl"
    print(isAlias ? text.replacing("martletutl", with: "etcdutl") : text)
  }
}
