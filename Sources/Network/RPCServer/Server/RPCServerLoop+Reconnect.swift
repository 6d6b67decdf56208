import NIOCore

extension RPCServerLoop {
  /// Sends GOAWAY on all HTTP/2 connections. Calls in flight finish, and new connections are still accepted.
  package func askClientsToReconnect() {
    eventLoop.assertInEventLoop()
    for connection in connections.values where connection is ServerConnection { connection.drain() }
  }
}
