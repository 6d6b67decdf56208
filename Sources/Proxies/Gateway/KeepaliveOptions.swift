import Glibc
import NIOCore

/// The TCP options that control keepalive probes on an idle connection.
enum KeepaliveOption {
  /// Seconds of silence before the first probe.
  case keepIdle
  /// Seconds between probes.
  case keepInterval

  fileprivate var number: CInt {
    switch self {
    case .keepIdle: TCP_KEEPIDLE
    case .keepInterval: TCP_KEEPINTVL
    }
  }
}

extension ChannelOption where Self == ChannelOptions.Types.SocketOption {
  static func tcpOption(_ option: KeepaliveOption) -> Self {
    .init(level: .tcp, name: NIOBSDSocket.Option(rawValue: option.number))
  }
}
