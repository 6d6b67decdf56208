import DequeModule
import MartletProto
import MartletRPC
import Synchronization

/// What a shared stream has brought for one watch.
final class WatchInbox: Sendable {
  /// What waits for a reader, in bytes about; one response more is taken in any case.
  static let bytesMax = 128 << 10

  private enum End {
    case over(RPCError?)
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

  /// The member's number of the watch, once it has one.
  var watchID: Int64? {
    get { state.withLock { $0.watchID } }
    set { state.withLock { $0.watchID = newValue } }
  }

  // MARK: For the stream

  /// Takes a response in. False when this was too much for a reader who is slow.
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

  /// Nothing more comes; nil: the stream ended well.
  func end(_ error: RPCError?) {
    let reader = state.withLock { state in
      if state.end == nil { state.end = .over(error) }
      return state.reader.take()
    }
    reader?.resume(returning: error.map { .failure($0) } ?? .success(.over))
  }

  // MARK: For the reader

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

  /// The first reader goes on.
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
    return switch state.end {
    case nil: nil
    case .tooSlow: .success(.tooSlow)
    case .over(let error?): .failure(error)
    case .over(nil): .success(.over)
    }
  }
}

extension Etcdserverpb.WatchResponse {
  /// What it weighs in memory.
  fileprivate var bytesAbout: Int {
    events.reduce(into: 128) { sum, event in
      for pair in [event.kv, event.prevKV] {
        if let pair { sum += 128 + pair.key.count + pair.value.count }
      }
    }
  }
}
