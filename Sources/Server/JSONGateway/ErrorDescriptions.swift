// The messages of this target's errors.

extension WebSocketFault: CustomStringConvertible {
  package var description: String {
    "the WebSocket is closed with code \(code)" + (reason.isEmpty ? "" : ": \(reason)")
  }
}
