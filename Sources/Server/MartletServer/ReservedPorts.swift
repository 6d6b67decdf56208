import Glibc
import MartletConfiguration
import MartletMembership
import NIOCore

/// Chooses the client ports of an embedded member in advance, because a member publishes its URLs before it listens.
///
/// Each port is bound without listening. With `SO_REUSEADDR`, the member can then bind it too, while the system gives
/// it to no socket that asks for a free port.
struct ReservedPorts {
  private var sockets: [Int32] = []

  /// Replaces the default advertised URL by the listeners' URLs, and port 0 in both by a free port.
  init(advertisingIn configuration: inout ServerConfiguration) throws(ConfigurationError) {
    guard configuration.advertiseClientURLs == ServerConfiguration().advertiseClientURLs,
      configuration.managed == nil
    else { return }
    var (listening, advertised): ([String], [String]) = ([], [])
    for url in try configuration.resolve().clientListeners {
      var text = url.description
      if !url.isUnixSocket, url.port == 0 {
        // The listener reports why its address cannot be bound.
        guard let port = reserve(host: url.host) else { return }
        text = "\(text.dropLast())\(port)"
      }
      listening.append(text)
      advertised.append(
        text.replacing("//0.0.0.0:", with: "//127.0.0.1:").replacing("//[::]:", with: "//[::1]:")
      )
    }
    (configuration.listenClientURLs, configuration.advertiseClientURLs) = (listening, advertised)
  }

  func release() {
    for socket in sockets { close(socket) }
  }

  private mutating func reserve(host: String) -> Int? {
    guard let address = try? SocketAddress.makeAddressResolvingHost(host, port: 0) else {
      return nil
    }
    let descriptor = socket(
      address.protocol.rawValue,
      Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue),
      0
    )
    guard descriptor >= 0 else { return nil }
    sockets.append(descriptor)
    var isOn: Int32 = 1
    setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
    guard address.withSockAddr({ bind(descriptor, $0, socklen_t($1)) }) == 0 else { return nil }
    // In both address families, the port follows the family's two bytes.
    var bound = [UInt16](repeating: 0, count: 16)
    let result: Int32 = bound.withUnsafeMutableBytes { bytes in
      var length = socklen_t(bytes.count)
      return getsockname(
        descriptor,
        bytes.assumingMemoryBound(to: sockaddr.self).baseAddress,
        &length
      )
    }
    return result == 0 ? Int(UInt16(bigEndian: bound[1])) : nil
  }
}
