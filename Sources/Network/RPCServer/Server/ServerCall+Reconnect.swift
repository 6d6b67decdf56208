import NIOCore

extension ServerCall {
  /// A client that has no other member would otherwise spend its time, and the server's, on handshakes.
  private static let connectionAgeNanosecondsMin: UInt64 = 1_000_000_000

  /// Sends GOAWAY on the call's connection, unless that is new. Its calls in flight continue. Behind a gateway or a load balancer,
  /// the next connection may lead to another member.
  package func askClientToReconnect() {
    guard let connection = loop.knownSlot(id)?.connection,
      loop.cachedTime >= connection.openingTime + Self.connectionAgeNanosecondsMin
    else { return }
    // Not in the middle of the connection's read turn.
    loop.eventLoop.assumeIsolatedUnsafeUnchecked().execute { connection.drain() }
  }
}
