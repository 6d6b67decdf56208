import MartletRPC
import MartletTLS
import NIOCore
import Synchronization

/// The connections of one event loop's share of a load, and the outcome of that share.
///
/// Confined to its event loop, except for `connect`, `ended` and the futures of its promises.
final class LoadConnections<Output: Sendable>: @unchecked Sendable {
  let eventLoop: any EventLoop
  /// For loads that must be set up on all event loops before the measurement begins.
  let ready: EventLoopPromise<Void>
  let done: EventLoopPromise<Output>
  /// The number of completed units of work, for the progress bar.
  let ended = Atomic<Int>(0)
  private(set) var isOver = false
  private var connections: [ClientLoopConnection] = []

  init(on eventLoop: any EventLoop) {
    self.eventLoop = eventLoop
    ready = eventLoop.makePromise()
    done = eventLoop.makePromise()
  }

  deinit {
    // Promises must be completed before they are released, even if they are not awaited.
    ready.fail(LoadError.connectionLost)
    done.fail(LoadError.connectionLost)
  }

  /// Opens `count` connections, round-robin over the addresses, and then calls `start` on the event loop.
  func connect(
    _ count: Int,
    to addresses: [RPCAddress],
    tls: ClientTLS? = nil,
    delegate: any ClientCallDelegate & Sendable,
    start: @escaping @Sendable () -> Void
  ) {
    let connecting = (0..<count).map { number in
      let address = addresses[number % addresses.count]
      var configuration = RPCClientConfiguration()
      if let tls, case .host(let host, _) = address {
        configuration.isSecure = true
        configuration.setup = { try tls.install(on: $0, host: host) }
      }
      return ClientLoopConnection.connect(
        to: address,
        on: eventLoop,
        configuration: configuration,
        delegate: delegate
      )
    }
    EventLoopFuture.whenAllSucceed(connecting, on: eventLoop).whenComplete { outcome in
      switch outcome {
      case .success(let connections):
        self.connections = connections
        start()
        self.flush()
      case .failure(let error): self.fail(error)
      }
    }
  }

  subscript(index: Int) -> ClientLoopConnection {
    eventLoop.assertInEventLoop()
    return connections[index]
  }

  func flush() {
    for connection in connections { connection.flush() }
  }

  /// Closes the connections and reports the result, unless the share has already ended.
  func finish(_ output: Output) {
    guard end() else { return }
    for connection in connections { connection.closeNow() }
    done.succeed(output)
  }

  func fail(_ error: any Error) {
    guard end() else { return }
    ready.fail(error)
    done.fail(error)
  }

  private func end() -> Bool {
    eventLoop.assertInEventLoop()
    defer { isOver = true }
    return !isOver
  }
}

/// Why a load could not be completed.
struct LoadError: Error, CustomStringConvertible {
  let description: String

  static let connectionLost = LoadError(description: "a connection was lost with calls in flight")
}
