import MartletBase
import MartletJSON
import MartletProto
import MartletRPC

/// The responses of a streaming call as lines of JSON, of which a long one is made in pieces.
struct StreamLines: Sendable {
  private let descriptor: MessageDescriptor
  private var messages: ArrivingStream
  /// Converts the current long message; nil between lines.
  private var converter: JSONPieceWriter?

  init(_ responses: ResponseStream<RawMessage>, of descriptor: MessageDescriptor) {
    self.descriptor = descriptor
    messages = ArrivingStream(responses)
  }

  /// How a call must return responses of this type.
  static func division(
    for descriptor: MessageDescriptor,
    _ limits: GatewayLimits
  ) -> ResponseDivision {
    // The services limit the messages of other streams, and do not always write their fields in order.
    let isWatch: Bool = descriptor.name == Etcdserverpb.WatchResponse.messageName
    return isWatch ? .longMessagesInParts(wholeBytesMax: limits.lineBytesMax) : .messages
  }

  /// Whether the last line is incomplete.
  var isWithinLine: Bool { converter != nil }

  /// The next line, or a piece of one, which may be empty. Returns nil at the end. Throws `RPCError` or `DecodeError`.
  mutating func next() async throws -> [UInt8]? {
    guard let piece = try await messages.next() else { return nil }
    try Task.checkCancellation()
    var writer = ByteWriter()
    switch piece {
    case .message(let message):
      _ = writer.reserve(message.count * 2 + 64)
      writer.append(text: #"{"result":"#)
      try message.withUnsafeBytes { try Transcoder.appendJSON(descriptor, of: $0, to: &writer) }
      writer.append(text: "}\n")
    case .beginning(let length):
      converter = JSONPieceWriter(descriptor, length: length)
      writer.append(text: #"{"result":"#)
    case .part(let part, let isLast):
      try converter?.append(part[...], to: &writer)
      guard isLast else { break }
      guard converter?.isComplete == true else { throw DecodeError.malformed }
      converter = nil
      writer.append(text: "}\n")
    }
    return [UInt8](writer.bytes)
  }
}
