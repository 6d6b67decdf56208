import MartletJSON
import MartletProto
import MartletRPCServer

/// The messages in a request's body, which was either read in full or is still arriving.
struct GatewayRequestMessages {
  private let descriptor: MessageDescriptor
  private let share: GatewayLoad.Share
  private let arriving: HTTPRequestBody?
  private var whole: JSONMessageSequence
  private var values = JSONValueSplitter()

  init(_ descriptor: MessageDescriptor, of request: HTTPRequest, _ share: GatewayLoad.Share) {
    self.descriptor = descriptor
    self.share = share
    arriving = request.arriving
    whole = JSONMessageSequence(descriptor, text: request.body)
  }

  /// Waits for the next message and returns its protobuf bytes; nil after the last. Must not be
  /// called again after an error.
  mutating func next() async throws(Transcoder.InputError) -> [UInt8]? {
    guard let arriving else { return try whole.next() }
    while true {
      if let value = values.next() { return try message(value) }
      guard let bytes = await arriving.next() else {
        let rest = values.takeRest()
        return rest.isEmpty ? nil : try message(rest)
      }
      values.append(bytes)
      guard share.hold(bodyBytes: values.heldBytes) else {
        throw Transcoder.InputError(description: "a request message is too large")
      }
    }
  }

  private func message(_ text: [UInt8]) throws(Transcoder.InputError) -> [UInt8]? {
    var sequence = JSONMessageSequence(descriptor, text: text)
    return try sequence.next()
  }
}
