/// The units in which a call returns its response. Only calls that the process makes to itself can have others than messages.
package enum ResponseDivision: Equatable, Sendable {
  case messages
  /// Parts of a least length, for an `ArrivingMessage`.
  case parts
  /// Messages of up to `wholeBytesMax`, and for a longer one its gRPC prefix and then its parts. For an `ArrivingStream`.
  case longMessagesInParts(wholeBytesMax: Int)
}
