import ArgumentParser
import Glibc
import MartletJSON
import NIOCore
import NIOPosix

extension MartletBench {
  struct Watch: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Put watched keys and measure event throughput."
    )
    @OptionGroup var watch: WatchLoadOptions

    func run() async throws { try await WatchLoad.run(watch) }
  }

  struct WatchLatency: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "watch-latency",
      abstract: "Measure the latency from a put to its events at a fixed put rate.",
      discussion: "Same as watch, but the default rate is 100 puts per second."
    )
    @OptionGroup var watch: WatchLoadOptions

    func run() async throws {
      var options = watch
      if options.rate == 0 {
        options.rate = 100
        options.clients = max(options.clients, 100)
      }
      try await WatchLoad.run(options)
    }
  }
}

/// Runs a load of watches and puts.
enum WatchLoad {
  static func run(_ options: WatchLoadOptions) async throws {
    let threads = options.threads + 1
    try await MultiThreadedEventLoopGroup.withEventLoopGroup(numberOfThreads: threads) { group in
      guard let report = try await measure(options, on: group) else { return }
      print(options.json ? report.json : report.text)
      if report.result.missing > 0 || report.puts.failures > 0 { throw ExitCode(1) }
    }
  }

  private static func measure(
    _ options: WatchLoadOptions,
    on group: MultiThreadedEventLoopGroup
  ) async throws -> WatchReport? {
    let addresses = try options.addresses()
    let receivers = shares(options).map { WatchReceiver(options, share: $0, on: group.next()) }
    let begin = NIODeadline.now()
    let opening = receivers.map { $0.open(addresses) }
    for future in opening { try await future.get() }
    let watchers = (options.streams + options.slowStreams) * options.watchersPerStream
    let createSeconds = Double((NIODeadline.now() - begin).nanoseconds) / 1e9
    if options.hold {
      hold(watchers, createSeconds)
      return nil
    }
    let putting = LoadLoop(
      TimedPutWorkload(options.keys),
      share: LoadShare(
        connections: 1,
        clients: options.clients,
        total: options.total,
        rate: options.rate
      ),
      on: group.next()
    )
    let start = NIODeadline.now().uptimeNanoseconds
    let finishing = receivers.map { $0.finish(expecting: $0.eventsExpected) }
    let puts = try await putting.run(addresses).get()
    var result = WatchResult()
    for future in finishing { result.add(try await future.get()) }
    return WatchReport(
      watchers: watchers,
      createSeconds: createSeconds,
      puts: puts,
      result: result,
      seconds: result.end > start ? Double(result.end - start) / 1e9 : 0
    )
  }

  /// Reports that the watches have been created, and waits for the end of standard input.
  private static func hold(_ watchers: Int, _ createSeconds: Double) {
    let json: JSONValue = [
      "watchers": .integer(watchers), "createSeconds": .rounded(createSeconds),
    ]
    print(json.text())
    fflush(nil)
    while readLine() != nil {}
  }

  /// Divides connections and streams among the event loops that receive events.
  private static func shares(_ options: WatchLoadOptions) -> [WatchReceiver.Share] {
    var firstWatcher = 0
    return (0..<options.threads).map { number in
      let share = WatchReceiver.Share(
        connections: options.connections.share(number, of: options.threads),
        streams: options.streams.share(number, of: options.threads),
        slowStreams: options.slowStreams.share(number, of: options.threads),
        firstWatcher: firstWatcher
      )
      firstWatcher += (share.streams + share.slowStreams) * options.watchersPerStream
      return share
    }
  }
}
