import MartletClient
import NIOCore
import Synchronization

/// The faults of one test. They are injected inside its clients, so they work with any server and with TLS.
final class InjectedFaults: FaultInjector {
  private struct State {
    var channels: [ObjectIdentifier: any Channel] = [:]
    var isDisconnected = false
    /// For each write that is to be lost, whether it takes effect.
    var lostWrites: [Bool] = []
  }

  private struct Disconnected: Error, CustomStringConvertible {
    var description: String { "the test has disconnected the client" }
  }

  private let state = Mutex(State())

  func disconnect() async {
    let channels: [any Channel] = state.withLock { state in
      state.isDisconnected = true
      return Array(state.channels.values)
    }
    for channel in channels {
      channel.close(promise: nil)
      try? await channel.closeFuture.get()
    }
  }

  func reconnect() {
    state.withLock { $0.isDisconnected = false }
  }

  func loseNextWrite(isApplied: Bool) {
    state.withLock { $0.lostWrites.append(isApplied) }
  }

  func admit(_ channel: any Channel) throws {
    let id = ObjectIdentifier(channel)
    try state.withLock { state in
      guard !state.isDisconnected else { throw Disconnected() }
      state.channels[id] = channel
    }
    channel.closeFuture.whenComplete { _ in self.state.withLock { $0.channels[id] = nil } }
  }

  func losesWrite(isApplied: Bool) -> Bool {
    state.withLock { state in
      guard state.lostWrites.first == isApplied else { return false }
      state.lostWrites.removeFirst()
      return true
    }
  }
}
