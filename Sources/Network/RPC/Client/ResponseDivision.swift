/// The units in which a call returns its response. Only calls that the process makes to itself can have others than messages.
package enum ResponseDivision: Sendable {
  case messages
  /// Parts of a least length, for an `ArrivingMessage`.
  case parts
  /// Whatever has arrived, for an `ArrivingStream`.
  case arrivals
}
