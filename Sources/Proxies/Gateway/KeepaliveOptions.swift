import Glibc
import NIOCore

/// The TCP options that control keepalive probes on an idle connection.
extension NIOBSDSocket.Option {
  /// Seconds of silence before the first probe.
  static var keepIdle: Self { Self(rawValue: TCP_KEEPIDLE) }
  /// Seconds between probes.
  static var keepInterval: Self { Self(rawValue: TCP_KEEPINTVL) }
}
