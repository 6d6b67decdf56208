import Logging
import MartletBase
import MartletEvents
import NIOCore

/// Logs rejected connections. It is rate-limited, because any client could otherwise fill the disk.
final class RefusalLog: Sendable {
  private let event: ServerEvent
  private let logger: Logger
  private let rate = LogRateLimiter(burst: 10, perSecond: 10)

  init(_ event: ServerEvent, _ logger: Logger) {
    self.event = event
    self.logger = logger
  }

  func refused(_ channel: any Channel, _ serverName: String, _ reason: String) {
    guard let suppressed = rate.admit() else { return }
    var fields: Logger.Metadata = [
      "remote-addr": "\(Self.peer(channel))", "server-name": "\(serverName)", "error": "\(reason)",
    ]
    fields.addSuppressedCount(suppressed)
    logger.log(event, fields)
  }

  func departed(_ channel: any Channel) {
    logger.debug(
      "connection closed before the TLS handshake completed",
      metadata: ["remote-addr": "\(Self.peer(channel))"]
    )
  }

  private static func peer(_ channel: any Channel) -> String {
    guard let address = channel.remoteAddress, let ip = address.ipAddress.map(HostNames.canonical),
      let port = address.port
    else { return "unknown" }
    return ip.contains(":") ? "[\(ip)]:\(port)" : "\(ip):\(port)"
  }
}
