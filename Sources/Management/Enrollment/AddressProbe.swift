import MartletCrypto
import MartletEventLoops
import MartletMembership
import MartletSockets
import NIOCore
import NIOPosix

/// Proves that a cluster can reach a joining member at its peer URL, before the member is added. The member listens on its peer
/// port and writes random bytes to every connection, and a member of the cluster connects and compares them.
struct AddressProbe {
  let bytes: [UInt8]
  private let listeners: [any Channel]

  private static let timeout = TimeAmount.seconds(8)

  /// Listens on the TCP addresses among `urls`. Throws `ListenFailure` or `ThreadError`.
  init(listeningOn urls: [ServerURL]) async throws {
    let bytes = SecretKey.random().bytes
    let bootstrap = ServerBootstrap(group: try EventLoops.shared())
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      .childChannelInitializer { channel in
        channel.writeAndFlush(ByteBuffer(bytes: bytes))
          .whenComplete { _ in channel.close(promise: nil) }
        return channel.eventLoop.makeSucceededVoidFuture()
      }
    var listeners: [any Channel] = []
    for url in urls where !url.isUnixSocket {
      do {
        let leavesIPv6 = url.sharesPort(withIPv6In: urls)
        listeners.append(
          try await bootstrap.listen(host: url.host, port: Int(url.port), leavesIPv6: leavesIPv6)
        )
      } catch {
        for listener in listeners { try? await listener.close() }
        throw ListenFailure(address: url.description, error)
      }
    }
    self.bytes = bytes
    self.listeners = listeners
  }

  func close() async {
    for listener in listeners { try? await listener.close() }
  }

  /// Why the listener at `url` is not the one that has `expected`; nil when it is. Sends nothing.
  static func failure(at url: ServerURL, expecting expected: [UInt8]) async -> String? {
    guard expected.count == SecretKey.byteCount else { return "the request has no valid probe" }
    do {
      let connection = try await ClientBootstrap.dialing(on: EventLoops.shared())
        .connectTimeout(timeout)
        .connect(host: url.host, port: Int(url.port)) { channel in
          channel.eventLoop.makeCompletedFuture {
            try NIOAsyncChannel<ByteBuffer, Never>(wrappingChannelSynchronously: channel)
          }
        }
      let channel = connection.channel
      let deadline = channel.eventLoop.scheduleTask(in: timeout) { channel.close(promise: nil) }
      defer { deadline.cancel() }
      let received = try await connection.executeThenClose { inbound, _ in
        var received: [UInt8] = []
        for try await buffer in inbound {
          received += buffer.readableBytesView
          if received.count >= expected.count { break }
        }
        return received
      }
      return received == expected ? nil : "another machine or program listens there"
    } catch let error as NIOConnectionError {
      return error.connectionErrors.first.map { ListenFailure.reason(of: $0.error) }
        ?? "the host name cannot be resolved"
    } catch ChannelError.connectTimeout {
      return "the connection timed out"
    } catch {
      return ListenFailure.reason(of: error)
    }
  }
}
