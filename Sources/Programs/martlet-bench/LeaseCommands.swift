import ArgumentParser
import NIOCore
import NIOPosix

extension MartletBench {
  struct LeaseKeepAlive: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "lease-keepalive",
      abstract: "Renew leases, with one keepalive stream per client."
    )
    @OptionGroup var load: LoadOptions

    @Option(help: "Total number of leases, at least one per client.")
    var leases = 1

    @Option(help: "Lease TTL in seconds.")
    var ttl: Int64 = 3600

    mutating func validate() throws {
      guard leases >= 1, ttl >= 1 else {
        throw ValidationError("--leases and --ttl must be at least 1")
      }
      guard load.rate == 0 else {
        throw ValidationError("lease-keepalive does not support --rate")
      }
    }

    func run() async throws {
      let addresses = try load.addresses()
      try await MultiThreadedEventLoopGroup.withEventLoopGroup(numberOfThreads: load.threads) {
        group in
        let loops = LoadShare.split(load).map { share in
          LeaseLoop(
            share: share,
            leases: max(leases * share.clients / load.clients, share.clients),
            ttlSeconds: ttl,
            addresses: addresses,
            on: group.next()
          )
        }
        for granted in loops.map({ $0.prepare() }) { try await granted.get() }
        let result = try await LoadResult.sum(loops.map { $0.run() })
        print(load.json ? result.json : result.text)
      }
    }
  }
}
