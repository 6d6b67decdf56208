import Glibc
import Logging
import MartletGRPCProxy
import MartletServer
import MartletSockets
import NIOPosix

/// Runs a gRPC proxy as a process, until a signal ends it.
enum ProxyProcess {
  /// Runs until a signal. Returns the exit code: 0 after a signal, 1 when the proxy cannot start.
  static func run(_ plan: ProxyPlan) async -> Int32 {
    signal(SIGPIPE, SIG_IGN)
    OpenFiles.raiseLimit()
    let signals = ShutdownSignals()
    do {
      let level: Logger.Level = plan.isDebug ? .debug : .info
      let (logger, _) = try ServerLogHandler.logger(
        label: "martlet-grpc-proxy",
        settings: LogSettings(level: level, format: .json, outputs: [.standardError])
      )
      let proxy = try await plan.start(
        group: MultiThreadedEventLoopGroup.singleton,
        logger: logger
      )
      let manager = ServiceNotifier(environment: ProcessEnvironment.variables)
      manager.tell(.ready)
      signals.beginDraining()
      _ = await signals.first()
      manager.tell(.stopping)
      await proxy.stop()
      return 0
    } catch {
      printError("martlet grpc-proxy: \(error)")
      return 1
    }
  }
}
