import Glibc
import MartletBase
import NIOCore

/// Sends and receives UDP broadcasts on the subnet of one address of this machine. It is bound to the broadcast address, or
/// to IPv6's group of all nodes on the link, so it receives nothing from other networks. No method blocks.
final class SubnetSocket: Sendable {
  private let descriptor: Int32
  private let group: SocketAddress

  /// All members use this port, so that it survives a change of `--peer-port`. Members on one machine share it.
  private static let port = 2380
  private static let datagramBytesMax = 512
  private static let receivedCountMax = 256

  /// Nil unless `host` is an IP address of this machine in a subnet that supports broadcasts. A member with a host name
  /// is found through DNS.
  init?(on host: String) {
    guard let own = try? SocketAddress(ipAddress: host, port: 0),
      let group = NetworkInterface.all().lazy.compactMap({
        $0.broadcast(for: own, port: SubnetSocket.port)
      }
      )
      .first
    else { return nil }
    let descriptor = socket(
      group.protocol.rawValue,
      SocketKind.datagram | SocketKind.closeOnExec,
      0
    )
    guard descriptor >= 0 else { return nil }
    var isOn: Int32 = 1
    for option in [SO_REUSEADDR, SO_BROADCAST] {
      setsockopt(descriptor, SOL_SOCKET, option, &isOn, socklen_t(MemoryLayout<Int32>.size))
    }
    guard group.withSockAddr({ bind(descriptor, $0, socklen_t($1)) }) == 0 else {
      close(descriptor)
      return nil
    }
    self.descriptor = descriptor
    self.group = group
  }

  deinit { close(descriptor) }

  /// A datagram that cannot be sent is dropped, like one that is lost.
  func broadcast(_ datagram: [UInt8]) {
    _ = group.withSockAddr {
      sendto(descriptor, datagram, datagram.count, Int32(MSG_DONTWAIT), $0, socklen_t($1))
    }
  }

  /// The datagrams that have arrived, including this socket's own.
  func receive() -> [[UInt8]] {
    var datagrams: [[UInt8]] = []
    var buffer = [UInt8](repeating: 0, count: Self.datagramBytesMax)
    while datagrams.count < Self.receivedCountMax {
      let count = recv(descriptor, &buffer, Self.datagramBytesMax, Int32(MSG_DONTWAIT))
      guard count >= 0 else { break }
      datagrams.append(Array(buffer[..<count]))
    }
    return datagrams
  }
}
