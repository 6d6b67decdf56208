// The messages of this target's errors.

extension HTTP1Refusal: CustomStringConvertible {
  package var description: String {
    "the request is rejected with status \(status)" + (reason.isEmpty ? "" : ": \(reason)")
  }
}

extension HTTPClientGone: CustomStringConvertible {
  package var description: String { "the client has closed the connection" }
}
