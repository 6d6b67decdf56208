import ArgumentParser
import MartletTerminal
import NIOCore
import NIOPosix

/// Puts load on any server of the etcd v3 API and measures its response times.
@main
struct MartletBench: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "martlet-bench",
    abstract: "Benchmark any server that implements the etcd v3 API.",
    discussion: """
      Without --rate, each client starts its next call when it receives a response. With --rate, \
      calls start on a fixed schedule, and latency is measured from the scheduled start.
      """,
    subcommands: [
      Put.self, Range.self, TxnPut.self, TxnMixed.self, STM.self, Update.self, Watch.self,
      WatchLatency.self,
      LeaseKeepAlive.self, Library.self, LibraryCall.self,
    ]
  )

  /// Runs a load on the given number of event loops and prints the report.
  static func run<Load: Workload>(
    _ options: LoadOptions,
    _ keys: KeyOptions,
    _ makeWorkload: (KeyChooser) -> Load
  ) async throws {
    let result = try await measure(options) { loop, _ in
      makeWorkload(KeyChooser(keys, loop: loop, loopCount: options.threads))
    }
    try report(result, options)
  }

  /// Runs a load. `makeWorkload` gets the number of an event loop, and the number of loops.
  static func measure<Load: Workload>(
    _ options: LoadOptions,
    isTraced: Bool = false,
    _ makeWorkload: (_ loop: Int, _ loopCount: Int) -> Load
  ) async throws -> LoadResult {
    let addresses = try options.addresses()
    let tls = try options.tls.client(endpoints: options.endpoints)
    return try await MultiThreadedEventLoopGroup.withEventLoopGroup(
      numberOfThreads: options.threads
    ) {
      group in
      let shares = LoadShare.split(options)
      let loops = shares.enumerated().map { number, share in
        LoadLoop(
          makeWorkload(number, shares.count),
          share: share,
          isTraced: isTraced,
          on: group.next()
        )
      }
      return try await ProgressBar.follow(
        "calls",
        in: .items,
        of: UInt64(options.total),
        isWanted: true,
        done: { UInt64(loops.reduce(0) { $0 + $1.endedCount }) },
        { try await LoadResult.sum(loops.map { $0.run(addresses, tls: tls) }) }
      )
    }
  }

  static func report(_ result: LoadResult, _ options: LoadOptions) throws {
    print(options.json ? result.json : result.text)
    if result.failures > 0 { throw ExitCode(1) }
  }
}

extension MartletBench {
  struct Put: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Put keys.")
    @OptionGroup var load: LoadOptions
    @OptionGroup var keys: KeyOptions

    func run() async throws {
      try await MartletBench.run(load, keys) { PutWorkload(keys, keys: $0) }
    }
  }

  struct Range: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Read keys.")
    @OptionGroup var load: LoadOptions
    @OptionGroup var keys: KeyOptions

    @Option(help: "l for linearizable reads, s for serializable ones.")
    var consistency = "l"

    @Flag(help: "Read all keys greater than or equal to the chosen key.")
    var fromKey = false

    @Option(help: "Maximum number of keys per read; 0 means no limit.")
    var limit = 0

    mutating func validate() throws {
      guard ["l", "s"].contains(consistency) else {
        throw ValidationError("--consistency must be l or s")
      }
      guard limit >= 0 else { throw ValidationError("--limit must not be negative") }
    }

    func run() async throws {
      try await MartletBench.run(load, keys) {
        RangeWorkload(keys: $0, isSerializable: consistency == "s", isOpen: fromKey, limit: limit)
      }
    }
  }

  struct TxnPut: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "txn-put",
      abstract: "Put keys in transactions."
    )
    @OptionGroup var load: LoadOptions
    @OptionGroup var keys: KeyOptions

    @Option(help: "Puts per transaction; use --sequential-keys with more than one.")
    var txnOps = 1

    mutating func validate() throws {
      guard txnOps >= 1 else { throw ValidationError("--txn-ops must be at least 1") }
    }

    func run() async throws {
      try await MartletBench.run(load, keys) {
        TxnPutWorkload(puts: PutWorkload(keys, keys: $0), operationsPerTxn: txnOps)
      }
    }
  }

  struct TxnMixed: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "txn-mixed",
      abstract: "Run a mix of read and write transactions."
    )
    @OptionGroup var load: LoadOptions
    @OptionGroup var keys: KeyOptions

    @Option(help: "Ratio of reads to writes.")
    var rwRatio = 1.0

    mutating func validate() throws {
      guard rwRatio >= 0 else { throw ValidationError("--rw-ratio must not be negative") }
    }

    func run() async throws {
      try await MartletBench.run(load, keys) {
        TxnMixedWorkload(puts: PutWorkload(keys, keys: $0), readsPerWrite: rwRatio)
      }
    }
  }

  struct STM: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "stm",
      abstract: "Run read-modify-write transactions, retrying on conflict."
    )
    @OptionGroup var load: LoadOptions
    @OptionGroup var keys: KeyOptions

    func run() async throws {
      try await MartletBench.run(load, keys) { STMWorkload(keys, keys: $0) }
    }
  }
}
