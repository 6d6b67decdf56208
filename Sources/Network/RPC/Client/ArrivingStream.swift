import MartletBase

/// The response messages of a stream, of which the long ones are read while they arrive, like an `ArrivingMessage`. There
/// may be only one reader.
package struct ArrivingStream: Sendable {
  package enum Piece: Sendable {
    case message(ArraySlice<UInt8>)
    /// A long message begins. Its bytes follow as parts.
    case beginning(length: Int)
    case part(ArraySlice<UInt8>, isLast: Bool)
  }

  /// Counts a message that is being gathered towards the weight of the caller's connection, until it is released.
  private final class Weight: Sendable {
    private let relayed: RelayedBytes?
    private let bytes: Int

    init(_ bytes: Int, of relayed: RelayedBytes?) {
      self.relayed = relayed
      self.bytes = bytes
      relayed?.add(bytes)
    }

    deinit { relayed?.add(-bytes) }
  }

  private let owner: CallOwner
  private let wholeBytesMax: Int
  private var unread: ArraySlice<UInt8> = []
  private var weight: Weight?
  /// The bytes of a long message that have not been returned yet.
  private var bytesLeft = 0

  /// The call must have been started with `ResponseDivision.arrivals`. Messages of more than `wholeBytesMax` are long.
  package init<Response>(_ responses: ResponseStream<Response>, wholeBytesMax: Int) {
    precondition(responses.owner.call.takesParts, "the call returns whole messages")
    owner = responses.owner
    self.wholeBytesMax = wholeBytesMax
  }

  /// Returns nil when the call has ended well.
  package mutating func next() async throws(RPCError) -> Piece? {
    weight = nil
    if bytesLeft > 0 {
      try await require(1)
      let part: ArraySlice<UInt8> = take(min(bytesLeft, unread.count))
      bytesLeft -= part.count
      return .part(part, isLast: bytesLeft == 0)
    }
    if unread.isEmpty {
      guard let bytes = try await owner.call.next() else { return nil }
      unread = bytes[...]
    }
    try await require(MessageReader.prefixBytes)
    let length: Int = take(MessageReader.prefixBytes).dropFirst().reduce(0) { $0 << 8 | Int($1) }
    guard length <= wholeBytesMax else {
      bytesLeft = length
      return .beginning(length: length)
    }
    if length > unread.count { weight = Weight(length, of: owner.call.caller.relayed) }
    try await require(length)
    return .message(take(length))
  }

  /// Waits until `count` bytes are unread.
  private mutating func require(_ count: Int) async throws(RPCError) {
    guard unread.count < count else { return }
    var gathered: [UInt8] = []
    gathered.reserveCapacity(count)
    gathered += unread
    while gathered.count < count {
      guard let bytes = try await owner.call.next() else {
        throw .invalidResponse("unexpected EOF")
      }
      gathered += bytes
    }
    unread = gathered[...]
  }

  private mutating func take(_ count: Int) -> ArraySlice<UInt8> {
    let taken: ArraySlice<UInt8> = unread.prefix(count)
    // An empty slice would keep its buffer for as long as the stream is idle.
    unread = count == unread.count ? [] : unread.dropFirst(count)
    return taken
  }
}
