package import NIOCore

/// The address that a server listens on, or a client connects to.
package enum RPCAddress: Sendable, Hashable, CustomStringConvertible {
  case host(String, port: Int)
  case unix(path: String)

  package var description: String {
    switch self {
    case .host(let host, let port):
      host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    case .unix(let path):
      "unix:\(path)"
    }
  }
}

/// Adds the handlers between the socket and HTTP to the channel's pipeline, such as those for TLS. Called
/// on the channel's loop before any byte is read.
package typealias ChannelSetup = @Sendable (any Channel) throws -> Void
