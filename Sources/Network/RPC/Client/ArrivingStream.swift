import MartletBase

/// The response messages of a stream, of which the long ones are read while they arrive, like an `ArrivingMessage`. There
/// may be only one reader.
package struct ArrivingStream: Sendable {
  package enum Piece: Sendable {
    case message([UInt8])
    /// A long message begins. Its bytes follow as parts.
    case beginning(length: Int)
    case part([UInt8], isLast: Bool)
  }

  private let owner: CallOwner
  /// The bytes of a long message that have not been returned yet.
  private var bytesLeft: Int = 0

  /// See `ResponseDivision.longMessagesInParts`.
  package init<Response>(_ responses: ResponseStream<Response>) {
    owner = responses.owner
  }

  /// Returns nil when the call has ended well.
  package mutating func next() async throws(RPCError) -> Piece? {
    guard let bytes = try await owner.call.next() else {
      guard bytesLeft == 0 else { throw .invalidResponse("unexpected EOF") }
      return nil
    }
    if bytesLeft > 0 {
      bytesLeft -= bytes.count
      return .part(bytes, isLast: bytesLeft == 0)
    }
    // A prefix begins with 0. A message cannot, because no field has that number.
    guard bytes.first == 0 else { return .message(bytes) }
    bytesLeft = MessageReader.length(inPrefix: bytes)
    return .beginning(length: bytesLeft)
  }
}
