import DequeModule
import MartletProto
import MartletRPC
import Synchronization

/// The responses that a shared stream has received for one watch.
final class WatchInbox: Sendable {
  /// The approximate limit of the buffered responses, in bytes. One further response is always
  /// accepted.
  static let bytesMax = 128 << 10

  private enum End {
    case over(RPCError?, completeUpTo: Int64?)
    case tooSlow
  }

  private struct State {
    var responses: Deque<Etcdserverpb.WatchResponse> = []
    var bytes = 0
    var end: End?
    var reader: CheckedContinuation<Result<WatchChannelEvent, RPCError>, Never>?
    var watchID: Int64?
  }

  private let state = Mutex(State())

  /// The ID that the member has assigned to the watch, once there is one.
  var watchID: Int64? {
    get { state.withLock { $0.watchID } }
    set { state.withLock { $0.watchID = newValue } }
  }

  // MARK: For the stream

  /// Buffers a response. Returns false when the inbox overflows because the reader is too slow.
  func give(_ response: Etcdserverpb.WatchResponse) -> Bool {
    let (reader, isTaken) = state.withLock { state in
      if let reader = state.reader.take() { return (Optional(reader), true) }
      guard state.end == nil else { return (nil, true) }
      state.responses.append(response)
      state.bytes += response.bytesAbout
      guard state.bytes > Self.bytesMax else { return (nil, true) }
      state.end = .tooSlow
      return (nil, false)
    }
    reader?.resume(returning: .success(.response(response)))
    return isTaken
  }

  /// Ends the inbox; `error` is nil if the stream ended normally.
  func end(_ error: RPCError?, completeUpTo revision: Int64? = nil) {
    let waiting = state.withLock { state in
      if state.end == nil { state.end = .over(error, completeUpTo: revision) }
      return state.reader.take().map { ($0, Self.take(&state)) }
    }
    if case (let reader, let result?)? = waiting { reader.resume(returning: result) }
  }

  // MARK: For the reader

  /// Without effect unless the reader waits.
  func suggest(_ revision: Int64) {
    state.withLock { $0.reader.take() }?.resume(returning: .success(.unproven(revision)))
  }

  func next() async throws(RPCError) -> WatchChannelEvent {
    let result = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let result = state.withLock { state -> Result<WatchChannelEvent, RPCError>? in
          if let event = Self.take(&state) { return event }
          if Task.isCancelled { return .failure(Self.cancellation) }
          if state.reader != nil { return .failure(Self.secondReader) }
          state.reader = continuation
          return nil
        }
        if let result { continuation.resume(returning: result) }
      }
    } onCancel: {
      state.withLock { $0.reader.take() }?.resume(returning: .failure(Self.cancellation))
    }
    return try result.get()
  }

  private static let cancellation = RPCError(.canceled, mayHaveBeenProcessed: false)

  /// The error for a second concurrent reader. The first is unaffected.
  private static let secondReader = RPCError(
    RPCStatus(.failedPrecondition, "two tasks read one watch at the same time"),
    mayHaveBeenProcessed: true
  )

  private static func take(_ state: inout State) -> Result<WatchChannelEvent, RPCError>? {
    if let response = state.responses.popFirst() {
      state.bytes -= response.bytesAbout
      // An idle watch holds no storage.
      if state.responses.isEmpty { state.responses = [] }
      return .success(.response(response))
    }
    if case .over(let error, let revision?) = state.end {
      state.end = .over(error, completeUpTo: nil)
      return .success(.complete(upTo: revision))
    }
    return switch state.end {
    case nil: nil
    case .tooSlow: .success(.tooSlow)
    case .over(let error?, _): .failure(error)
    case .over(nil, _): .success(.over)
    }
  }
}

extension Etcdserverpb.WatchResponse {
  /// The approximate size in memory.
  fileprivate var bytesAbout: Int {
    events.reduce(into: 128) { sum, event in
      for pair in [event.kv, event.prevKV] {
        if let pair { sum += 128 + pair.key.count + pair.value.count }
      }
    }
  }
}
