import MartletBase
import MartletConfiguration
import MartletMembership
import MartletRPC
import MartletRPCServer
import MartletStorage
import NIOCore

extension RPCServerConfiguration {
  /// Bytes by which a message may exceed `maxRequestBytes` before the transport refuses it unread.
  private static let requestOverheadBytes: Int = 512 << 10

  /// The limits of a member's client port.
  init(_ source: ServerConfiguration, gauge: MemoryGauge) {
    self.init(memory: source.memory)
    let advertised: [String] = source.advertiseClientURLs.compactMap { try? ServerURL($0).host }
    browsers = BrowserPolicy(
      origins: source.cors,
      ownHosts: advertised + source.hostWhitelist
    )
    messageBytesMax = source.maxRequestBytes + Self.requestOverheadBytes
    // In JSON, bytes are encoded as base64, which takes four characters for three bytes.
    httpBodyBytesMax =
      messageBytesMax / 3 * 4 + Self.requestOverheadBytes
    concurrentStreamsMax = UInt32(
      min(source.maxConcurrentStreams, Int(concurrentStreamsMax))
    )
    bufferedBytesPerConnectionMax = source.limits.connectionBufferedBytesMax
    evictsConnections = true
    memoryGuard = source.memory.processLimitBytes.map { limitBytes in
      let loopCount: Int = source.memory.eventLoopCount
      return MemoryGuard(
        memory: source.memory,
        policy: {
          MemoryPolicy(limitBytes: gauge.plan.processLimitBytes ?? limitBytes, loopCount: loopCount)
        },
        usedBytes: { Heap.anonymousBytes },
        release: { Heap.shrink() }
      )
    }
    keepaliveMinTime = TimeAmount(source.grpcKeepAliveMinTime)
    keepaliveInterval = Self.timeAmount(source.grpcKeepAliveInterval)
    keepaliveTimeout = Self.timeAmount(source.grpcKeepAliveTimeout)
  }

  /// A flag's 0 means "never", for which a year is long enough.
  private static func timeAmount(_ duration: Duration) -> TimeAmount {
    duration == .zero ? .hours(24 * 365) : TimeAmount(duration)
  }
}
