package import MartletBase
import Synchronization

/// The limits on the gateway's concurrent work.
package struct GatewayLimits: Sendable {
  /// Calls in flight, including streams.
  package var callsMax = 8192
  /// Bytes of request bodies held for all calls together.
  package var bodyBytesMax: Int
  /// Bytes held for one request that is answered while it arrives: the limit on each of its messages.
  package var arrivingBytesMax = Self.messageBytesMax
  static let messageBytesMax = 4 << 20
  /// A shorter message of a watch is written at once, because some clients take each chunk of the body for a message.
  let lineBytesMax: Int

  package init(memory: MemoryPlan = .unlimited) {
    bodyBytesMax = memory.jsonBodyBytesMax
    lineBytesMax = memory.jsonLineBytesMax
  }
}

/// Counts the calls in flight and the bytes held for them, and rejects calls beyond the limits.
/// Thread-safe.
final class GatewayLoad: Sendable {
  private struct State {
    var calls = 0
    var bodyBytes = 0
  }

  let limits: GatewayLimits
  private let state = Mutex(State())

  init(_ limits: GatewayLimits) {
    self.limits = limits
  }

  /// Admits a call. Its share of the limits is given back when the `Share` is released. Returns nil when a
  /// limit would be exceeded.
  func admit(bodyBytes: Int) -> Share? {
    let isAdmitted = state.withLock { state in
      guard state.calls < limits.callsMax,
        state.bodyBytes + bodyBytes <= limits.bodyBytesMax
      else { return false }
      state.calls += 1
      state.bodyBytes += bodyBytes
      return true
    }
    return isAdmitted ? Share(load: self, bodyBytes: bodyBytes) : nil
  }

  final class Share: Sendable {
    private let load: GatewayLoad
    private let bodyBytes: Mutex<Int>

    fileprivate init(load: GatewayLoad, bodyBytes: Int) {
      self.load = load
      self.bodyBytes = Mutex(bodyBytes)
    }

    /// Sets how many bytes are held for the call. Returns false, and changes nothing, when that is too much.
    func hold(bodyBytes count: Int) -> Bool {
      guard count <= load.limits.arrivingBytesMax else { return false }
      return bodyBytes.withLock { held in
        let isGranted = load.state.withLock { state in
          let sum = state.bodyBytes - held + count
          guard count <= held || sum <= load.limits.bodyBytesMax else { return false }
          state.bodyBytes = sum
          return true
        }
        if isGranted { held = count }
        return isGranted
      }
    }

    deinit {
      let held = bodyBytes.withLock { $0 }
      load.state.withLock { state in
        state.calls -= 1
        state.bodyBytes -= held
      }
    }
  }
}
