package import NIOCore

/// The points at which `MartletTesting` disturbs a client.
package protocol FaultInjector: Sendable {
  /// Called for each new connection, which fails if this throws.
  func admit(_ channel: any Channel) throws
  /// Whether a write of keys is to end with an unknown outcome. Called before it is sent, and after it has succeeded.
  func losesWrite(isApplied: Bool) -> Bool
}
