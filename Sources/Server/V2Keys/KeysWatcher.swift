import MartletBase
import Synchronization

/// One client that waits for events. Has one reader. Thread-safe.
final class KeysWatcher: Sendable {
  let path: NodePath
  let isRecursive: Bool
  /// Whether the watch continues after its first event.
  let streams: Bool
  private let permit: WatchPermit?

  /// A slow client's watch is ended when this many events, or this many bytes, are queued.
  private static let waitingMax = 100
  private let waitingBytesMax: Int

  private struct State {
    var waiting: [[UInt8]] = []
    var waitingBytes = 0
    var isEnded = false
    var reader: CheckedContinuation<[UInt8]?, Never>?
  }

  private let state = Mutex(State())

  init(
    path: NodePath,
    isRecursive: Bool,
    streams: Bool,
    permit: WatchPermit? = nil,
    memory: MemoryPlan = .unlimited
  ) {
    waitingBytesMax = memory.v2WatcherBytesMax
    self.permit = permit
    self.path = path
    self.isRecursive = isRecursive
    self.streams = streams
  }

  var isPermitted: Bool { permit?.isValid ?? true }

  /// The next event as a line of JSON, waiting for it; nil at the end, which is also when the reader's task is cancelled
  /// or the client has lost its permission.
  func next() async -> [UInt8]? {
    guard isPermitted else { return nil }
    let event: [UInt8]? = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        if let ready = takeOrWait(continuation) { continuation.resume(returning: ready) }
      }
    } onCancel: {
      end()
    }
    // A change of permissions is published before any later event exists.
    return isPermitted ? event : nil
  }

  /// The result of `next` if it is available at once; nil when the continuation has been stored.
  private func takeOrWait(_ continuation: CheckedContinuation<[UInt8]?, Never>) -> [UInt8]?? {
    state.withLock { state -> [UInt8]?? in
      if !state.waiting.isEmpty {
        let event = state.waiting.removeFirst()
        state.waitingBytes -= event.count
        return .some(event)
      }
      if state.isEnded { return .some(nil) }
      precondition(state.reader == nil, "a watcher has one reader")
      state.reader = continuation
      return nil
    }
  }

  /// Delivers an event. Returns whether the watcher accepts more.
  func take(_ event: [UInt8]) -> Bool {
    let (reader, goesOn) = state.withLock { state in
      if state.isEnded { return (nil as CheckedContinuation<[UInt8]?, Never>?, false) }
      let reader = state.reader
      state.reader = nil
      if reader == nil {
        state.waiting.append(event)
        state.waitingBytes += event.count
      }
      state.isEnded =
        !streams || state.waiting.count >= Self.waitingMax
        || state.waitingBytes >= waitingBytesMax
      return (reader, !state.isEnded)
    }
    reader?.resume(returning: event)
    return goesOn
  }

  /// Ends the stream of events.
  func end() {
    let reader = state.withLock { state in
      let reader = state.reader
      state.reader = nil
      state.isEnded = true
      return reader
    }
    reader?.resume(returning: nil)
  }
}
