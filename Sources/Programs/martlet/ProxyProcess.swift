import Logging
import MartletBase
import MartletEventLoops
import MartletProxySupport
import MartletServer
import NIOPosix

/// Runs a TCP gateway or a gRPC proxy as a process, until a signal ends it.
enum ProxyProcess {
  /// Returns the exit code: 0 after a signal, 1 when the service cannot start.
  static func run(_ service: some ProxyService, name: String) async -> Int32 {
    let process = ServiceProcess()
    do {
      let (logger, _) = try ServerLogHandler.logger(
        label: "martlet-\(name)",
        settings: LogSettings(level: service.logLevel, format: .json, outputs: [.standardError])
      )
      let group: MultiThreadedEventLoopGroup = try EventLoops.acquire(
        threadCount: MemoryPlan(.read()).processorCount
      )
      try await service.run(group: group, logger: logger) {
        await process.serve { _ = await $0.first() }
      }
      return 0
    } catch {
      printError("martlet \(name): \(error)")
      return 1
    }
  }
}
