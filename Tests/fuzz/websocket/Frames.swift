/// A frame of RFC 6455, read without the code under test.
struct Frame {
  let isFinal: Bool
  let hasReservedBits: Bool
  let opcode: UInt8
  let isMasked: Bool
  let payload: [UInt8]

  static let close: UInt8 = 8

  /// Removes the first frame; nil if it is incomplete.
  init?(from bytes: inout ArraySlice<UInt8>) {
    var rest: ArraySlice<UInt8> = bytes
    guard let first = rest.popFirst(), let second = rest.popFirst() else { return nil }
    let lengthBytes: Int = [126: 2, 127: 8][second & 127] ?? 0
    let length: UInt64 =
      lengthBytes == 0
      ? UInt64(second & 127) : rest.prefix(lengthBytes).reduce(0) { $0 << 8 | UInt64($1) }
    isMasked = second >= 128
    let headBytes: Int = lengthBytes + (isMasked ? 4 : 0)
    guard rest.count >= headBytes, length <= rest.count - headBytes else { return nil }
    let mask: [UInt8] = isMasked ? Array(rest.prefix(headBytes).suffix(4)) : [0, 0, 0, 0]
    rest = rest.dropFirst(headBytes)
    isFinal = first >= 128
    hasReservedBits = first & 0x70 != 0
    opcode = first & 15
    payload = rest.prefix(Int(length)).enumerated().map { $0.element ^ mask[$0.offset % 4] }
    bytes = rest.dropFirst(payload.count)
  }
}

/// What one side of a connection has sent, up to its close frame or its first violation of the protocol.
struct Conversation {
  private(set) var messages: [[UInt8]] = []
  private(set) var closePayload: [UInt8]?
  private(set) var isViolation: Bool = false
  /// The bytes after the end, or those of an incomplete frame.
  private(set) var rest: ArraySlice<UInt8>

  init(_ bytes: [UInt8], isClient: Bool) {
    rest = bytes[...]
    var fragments: [UInt8]?
    while closePayload == nil, let frame = Frame(from: &rest) {
      let isInOrder: Bool =
        switch frame.opcode {
        case 0: fragments != nil
        case 1, 2: fragments == nil
        case 8, 9, 10: frame.isFinal && frame.payload.count < 126
        default: false
        }
      isViolation = !isInOrder || frame.hasReservedBits || frame.isMasked != isClient
      guard !isViolation else { return }
      if frame.opcode == Frame.close { closePayload = frame.payload }
      guard frame.opcode < Frame.close else { continue }
      fragments = (fragments ?? []) + frame.payload
      if frame.isFinal, let message = fragments.take() { messages.append(message) }
    }
  }
}
