import MartletBase
package import MartletProto

/// The only response message of a call, read while it arrives, so that a long one is never in memory as a
/// whole: flow control holds the server back while the reader is slow. There may be only one reader. The call
/// is cancelled when the message is released before its end.
package struct ArrivingMessage: Sendable {
  private let owner: CallOwner
  /// How many bytes the whole message has.
  package let length: Int
  /// The first bytes of the message, or all of a short one.
  package let beginning: ArraySlice<UInt8>
  /// Whether `beginning` is the whole message, and the call has ended well.
  package let isWhole: Bool
  private var bytesLeft: Int

  /// `part` is the first of the call.
  fileprivate init(_ owner: CallOwner, _ part: [UInt8]?) throws(RPCError) {
    guard let part else { throw .noResponse }
    guard part.count >= MessageReader.prefixBytes else { throw .invalidResponse("unexpected EOF") }
    self.owner = owner
    length = MessageReader.length(inPrefix: part)
    beginning = part[MessageReader.prefixBytes...]
    isWhole = part.count < owner.call.partBytes
    bytesLeft = length
    try take(beginning.count)
    if isWhole { try checkEnd() }
  }

  /// Waits for the next part of the message; the first follows `beginning`. nil when the message is complete
  /// and the call has ended well.
  package mutating func next() async throws(RPCError) -> [UInt8]? {
    guard !isWhole, let part = try await owner.call.next() else {
      try checkEnd()
      return nil
    }
    try take(part.count)
    return part
  }

  private mutating func take(_ count: Int) throws(RPCError) {
    guard count <= bytesLeft else { throw .extraResponse }
    bytesLeft -= count
  }

  private func checkEnd() throws(RPCError) {
    guard bytesLeft == 0 else { throw .invalidResponse("unexpected EOF") }
  }
}

extension RPCClient {
  /// One request, one response of any length. Returns when the call has ended, or when the response turns out
  /// to be long. Cancelling the task before that cancels the call. Only for calls within the process.
  package func unaryArriving<Request: Message>(
    _ path: MethodPath,
    _ request: Request,
    options: CallOptions = CallOptions()
  ) async throws(RPCError) -> ArrivingMessage {
    let (starter, call) = makeCall(options, division: .parts)
    let message = Self.encode(request)
    let first = try await call.next { starter.start(call, path, options, only: message) }
    return try ArrivingMessage(CallOwner(call), first)
  }
}
